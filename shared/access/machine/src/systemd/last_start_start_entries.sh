journalctl --quiet --all --output=json --lines=10000 --unit "$1" |
grep -anE 'Running: |environment variable' | tail -n 500
