#!/usr/bin/python3
"""A STAND-IN for `k3s server` and `rke2 server`, selected by the name it is run under.

It runs a real etcd and decides from the files on disk whether to restart, join or create a
cluster. It also implements --cluster-reset, without a snapshot to restore.
It has no Kubernetes, kubelet or container runtime, and it compares no certificates.
If /run/ready-delay exists, it reports readiness that many seconds after etcd has started.
"""
import ctypes, fcntl, glob, http.server, json, os, secrets, signal, socket, subprocess
import sys, threading, time, urllib.request
from pathlib import Path

PROGRAM = Path(sys.argv[0]).name
HOST = socket.gethostname()


def fatal(message):
    print(f'level=fatal msg="{message}"', flush=True)
    os._exit(1)


def read_settings():
    """Flags override the configuration files, which override the environment."""
    found = {}
    for key, variable in [("server", "URL"), ("token", "TOKEN"), ("data-dir", "DATA_DIR")]:
        found[key] = os.environ.get(f"{PROGRAM.upper()}_{variable}")
    main = f"/etc/rancher/{PROGRAM}/config.yaml"
    for path in [*glob.glob(main), *sorted(glob.glob(f"{main}.d/*.yaml"))]:
        for line in Path(path).read_text().splitlines():
            key, _, value = line.partition(":")
            found[key] = value.strip().strip('"')
    words = iter(sys.argv[2:])
    for word in words:
        key, equals, value = word.lstrip("-").partition("=")
        found[key] = value if equals else "true" if key in ("cluster-init", "cluster-reset") else next(words)
    return found


SETTINGS = read_settings()
ROOT = Path(SETTINGS["data-dir"] or f"/var/lib/rancher/{PROGRAM}")
DATA, TLS, TOKEN = ROOT / "server/db/etcd", ROOT / "server/tls/etcd", ROOT / "server/token"
MANIFEST = ROOT / "agent/pod-manifests/etcd.yaml"
POD_GROUP = Path("/sys/fs/cgroup/kubepods")
RESET_FLAG = ROOT / "server/db/reset-flag"
READY_DELAY = Path("/run/ready-delay")
# Some of the settings in which a joining server must match its peer, with their defaults.
CRITICAL = {key: SETTINGS.get(key, default) for key, default in [
    ("cluster-cidr", "10.42.0.0/16"), ("cluster-domain", "cluster.local"),
    ("disable-cloud-controller", "false"), *[("disable-network-policy", "false")] * (PROGRAM == "k3s")]}
CLIENT, PEER = (f"https://{SETTINGS['node-ip']}:{port}" for port in (2379, 2380))


def etcdctl(*words, endpoint=CLIENT):
    done = subprocess.run(
        ["etcdctl", f"--endpoints={endpoint}", f"--cacert={TLS}/server-ca.crt", "-w", "json",
         f"--cert={TLS}/client.crt", f"--key={TLS}/client.key", *words], capture_output=True)
    return json.loads(done.stdout) if done.returncode == 0 and done.stdout[:1] in b"[{" else None


class Supervisor(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.headers["Authorization"] != TOKEN.read_text():
            return self.send_error(401)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"critical": CRITICAL, **etcdctl("member", "list")}).encode())


def join(name, token):
    if not token:
        fatal("token is required to join a cluster")
    url = SETTINGS["server"].replace("https:", "http:") + "/db/info"
    try:
        request = urllib.request.Request(url, headers={"Authorization": token})
        peer = json.load(urllib.request.urlopen(request, timeout=20))
    except (OSError, TypeError) as error:
        fatal(f"failed to get CA certs: {error}")
    if peer["critical"] != CRITICAL:
        fatal("critical configuration value mismatch between servers")
    members = peer["members"]
    if any(m.get("name", name) != name and m["name"][:-9] == HOST for m in members):
        fatal("duplicate node name found, please use a unique name for this node")
    others = [m for m in members if PEER not in m["peerURLs"]]
    if len(others) == len(members):
        add = ["member", "add", name, "--learner", f"--peer-urls={PEER}"]
        while not etcdctl(*add, endpoint=others[0]["clientURLs"][0]):
            time.sleep(1)
    return [f"{m['name']}={m['peerURLs'][0]}" for m in others]


def configure(reset=False):
    if (DATA / "tombstone").exists():
        # Without `server`, this leads to a new cluster, as in releases up to January 2026.
        DATA.rename(f"{DATA}-backup-{int(time.time())}")
    initialized = (DATA / "member/wal").exists()
    if PROGRAM == "k3s" and not (initialized or reset or SETTINGS["server"] or SETTINGS.get("cluster-init")):
        (DATA.parent / "state.db").touch()
        fatal("k3s would now run an empty cluster on SQLite")
    DATA.mkdir(mode=0o700, parents=True, exist_ok=True)
    if reset or not (DATA / "name").exists():
        (DATA / "name").write_text(f"{HOST}-{secrets.token_hex(4)}")
    name = (DATA / "name").read_text()
    token = Path(SETTINGS["token-file"]).read_text() if "token-file" in SETTINGS else SETTINGS["token"]
    config = {"name": name, "data-dir": str(DATA), "advertise-client-urls": CLIENT,
              "listen-client-urls": f"https://127.0.0.1:2379,{CLIENT}",
              # With these, port 2379 serves only gRPC.
              "listen-client-http-urls": "https://127.0.0.1:2382",
              "listen-metrics-urls": "http://127.0.0.1:2381",
              "listen-peer-urls": f"https://127.0.0.1:2380,{PEER}",
              "heartbeat-interval": 250, "election-timeout": 2500}
    if reset:
        config["force-new-cluster"] = True
    # A restart writes no initial-* settings.
    if reset or not initialized:
        others = join(name, token) if SETTINGS["server"] else []
        config |= {"initial-advertise-peer-urls": PEER,
                   "initial-cluster": ",".join([*others, f"{name}={PEER}"]),
                   "initial-cluster-state": "existing" if others else "new"}
    for side, pair, ca in [("client", "server-client", "server"), ("peer", "peer-server-client", "peer")]:
        config[f"{side}-transport-security"] = {
            "cert-file": f"{TLS}/{pair}.crt", "key-file": f"{TLS}/{pair}.key",
            "trusted-ca-file": f"{TLS}/{ca}-ca.crt", "client-cert-auth": True}
    (DATA / "config").write_text(json.dumps(config, indent=1))
    if token and not TOKEN.exists():
        TOKEN.write_text(token)


def start_etcd(shown_as, prepare):
    return subprocess.Popen([shown_as, f"--config-file={DATA}/config"], executable="/usr/bin/etcd",
                            env={}, stderr=subprocess.PIPE, text=True, preexec_fn=prepare)


def run_embedded():
    """k3s: no process is called etcd, and etcd ends with the service."""
    set_parent_death_signal = 1
    etcd = start_etcd("k3s server", lambda: ctypes.CDLL(None).prctl(set_parent_death_signal, signal.SIGKILL))
    for line in etcd.stderr:
        print(line, end="", flush=True)
        if "permanently removed" in line:
            (DATA / "tombstone").touch()
    fatal("etcd stopped")


def run_pod():
    """RKE2: etcd has its own cgroup and a pod log, and it outlives the service."""
    lock = os.open("/run/etcd-pod.lock", os.O_CREAT)
    fcntl.flock(lock, fcntl.LOCK_EX)
    logs = Path(f"/var/log/pods/kube-system_etcd-{HOST}_0123abcd/etcd")
    logs.mkdir(parents=True, exist_ok=True)
    POD_GROUP.mkdir(exist_ok=True)
    if (shim := os.fork()) == 0:
        os.closerange(3, lock)
        os.closerange(lock + 1, 256)
        (POD_GROUP / "cgroup.procs").write_text("0")
        with open(logs / f"{len(os.listdir(logs))}.log", "w", buffering=1) as log:
            for line in start_etcd("etcd", None).stderr:
                log.write(time.strftime("%Y-%m-%dT%H:%M:%S.000000000Z stderr F ", time.gmtime()) + line)
        os._exit(0)
    os.waitpid(shim, 0)
    fatal("failed to reconcile with the local datastore")


def manage_learners():
    """The leader promotes learners, and removes one that is still a learner after five minutes."""
    since = {}
    while True:
        time.sleep(15)
        status = etcdctl("endpoint", "status")
        if not status or status[0]["Status"].get("leader") != status[0]["Status"]["header"]["member_id"]:
            continue
        for member in (etcdctl("member", "list") or {}).get("members", []):
            if member.get("isLearner"):
                stalled = time.time() - since.setdefault(member["ID"], time.time()) > 300
                etcdctl("member", "remove" if stalled else "promote", f"{member['ID']:x}")


def reset_cluster():
    """Makes this server the only member, under a new name, and exits."""
    if SETTINGS["server"]:
        fatal("cannot perform cluster-reset while server URL is set")
    if RESET_FLAG.exists():
        fatal("cluster-reset was successfully performed")
    # RKE2 first ends the etcd pod that outlived the service.
    if POD_GROUP.exists():
        for pid in (POD_GROUP / "cgroup.procs").read_text().split():
            os.kill(int(pid), signal.SIGKILL)
    MANIFEST.unlink(missing_ok=True)
    configure(reset=True)
    RESET_FLAG.touch()
    etcd = start_etcd(f"{PROGRAM} server", None)
    threading.Thread(target=etcd.stderr.read).start()
    while not etcdctl("get", "health"):
        if etcd.poll() is not None:
            fatal("etcd stopped")
        time.sleep(0.5)
    etcd.terminate()
    etcd.wait()
    print("Managed etcd cluster membership has been reset")
    sys.exit(0)


if SETTINGS.get("cluster-reset"):
    reset_cluster()
RESET_FLAG.unlink(missing_ok=True)
if MANIFEST.exists() and not (DATA / "config").exists():
    fatal("the kubelet would now start the previous etcd pod")
configure()
if PROGRAM == "rke2":
    MANIFEST.parent.mkdir(parents=True, exist_ok=True)
    MANIFEST.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "etcd", "namespace": "kube-system",
                     "labels": {"component": "etcd", "tier": "control-plane"}},
        "spec": {"hostNetwork": True, "containers": [
            {"name": "etcd", "command": ["etcd"], "args": [f"--config-file={DATA}/config"]}]}}))
threading.Thread(target=run_pod if PROGRAM == "rke2" else run_embedded).start()
while not etcdctl("get", "health"):
    time.sleep(1)
server = http.server.ThreadingHTTPServer((SETTINGS["node-ip"], 9345 if PROGRAM == "rke2" else 6443), Supervisor)
threading.Thread(target=server.serve_forever).start()
# The real programs are ready only when their API server is.
time.sleep(int(READY_DELAY.read_text()) if READY_DELAY.exists() else 0)
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
manage_learners()
