addresses=$(ip -o addr) || exit
echo "$addresses" | grep -F " $1/" | grep -qw dynamic || exit 0
cd /sys/class/dmi/id && grep -qiE 'amazon|google|openstack|digitalocean|hetzner|oraclecloud|alibaba|^7783-7084' \
    sys_vendor product_name chassis_asset_tag && exit 0
born=$(stat -c %W "$2/member") && [ "$born" -gt 0 ] && [ "$born" -lt "$(sed -n 's/^btime //p' /proc/stat)" ] || echo yes
