#!/usr/bin/python3
"""A STAND-IN for `k3s server` and `rke2 server`, selected by the name it is run under.

It runs a real etcd and decides from the files on disk whether to restart, join or create a
cluster. It has no Kubernetes or container runtime, and it compares no certificates.
The comments cite k3s at cd1fadb and RKE2 at 6ce1a80. Its probes run three times as often.
If /run/ready-delay exists, it reports readiness that many seconds after etcd has started.
"""
import contextlib, ctypes, fcntl, glob, http.server, json, os, secrets, shutil, signal, socket, ssl
import subprocess, sys, threading, time, urllib.request
from pathlib import Path

PROGRAM = Path(sys.argv[0]).name
# Neither distribution puts an etcd binary on the PATH.
ETCD = "/usr/lib/stand-in/etcd"
HOST = socket.gethostname()


def fatal(message):
    print(time.strftime('time="%Y-%m-%dT%H:%M:%SZ"', time.gmtime()), f'level=fatal msg="{message}"', flush=True)
    os._exit(1)


def read_settings():
    """Flags override the configuration files, which override the environment.

    A later file replaces a list unless its key ends in `+`, and flags are appended to it
    (k3s pkg/configfilearg/parser.go).
    """
    found, etcd_args = {}, []
    for key, variable in [("server", "URL"), ("token", "TOKEN"), ("data-dir", "DATA_DIR")]:
        found[key] = os.environ.get(f"{PROGRAM.upper()}_{variable}")
    main = f"/etc/rancher/{PROGRAM}/config.yaml"
    for path in [*glob.glob(main), *sorted(glob.glob(f"{main}.d/*.yaml"))]:
        for line in Path(path).read_text().splitlines():
            key, _, value = line.partition(":")
            found[key] = value.strip().strip('"')
            if key.rstrip("+") == "etcd-arg":
                etcd_args = etcd_args * key.endswith("+") + value.strip(" []").split(", ")
    words = iter(sys.argv[2:])
    for word in words:
        key, equals, value = word.lstrip("-").partition("=")
        found[key] = value if equals else "true" if key in ("cluster-init", "cluster-reset") else next(words)
        etcd_args += [found[key]] * (key == "etcd-arg")
    return found | {"etcd-arg": dict(it.split("=") for it in etcd_args)}


SETTINGS = read_settings()
ROOT = Path(SETTINGS["data-dir"] or f"/var/lib/rancher/{PROGRAM}")
DATA, TLS, TOKEN = ROOT / "server/db/etcd", ROOT / "server/tls/etcd", ROOT / "server/token"
MANIFEST = ROOT / "agent/pod-manifests/etcd.yaml"
POD_GROUP = Path("/sys/fs/cgroup/kubepods")
EMBEDDED, ENDING = [], threading.Event()
RESET_FLAG = ROOT / "server/db/reset-flag"
READY_DELAY = Path("/run/ready-delay")
# Some of the settings in which a joining server must match its peer, with their defaults.
CRITICAL = {key: SETTINGS.get(key, default) for key, default in [
    ("cluster-cidr", "10.42.0.0/16"), ("cluster-domain", "cluster.local"),
    ("disable-cloud-controller", "false"), *[("disable-network-policy", "false")] * (PROGRAM == "k3s")]}
CLIENT, PEER = (f"https://{SETTINGS['node-ip']}:{port}" for port in (2379, 2380))


def etcdctl(*words, endpoint="https://127.0.0.1:2379"):
    done = subprocess.run(
        ["etcdctl", f"--endpoints={endpoint}", f"--cacert={TLS}/server-ca.crt", "-w", "json",
         f"--cert={TLS}/client.crt", f"--key={TLS}/client.key", *words], capture_output=True)
    return json.loads(done.stdout) if done.returncode == 0 and done.stdout[:1] in b"[{" else None


def gateway(path, **request):
    """Makes the requests that etcdctl cannot. Returns None after an error."""
    context = ssl.create_default_context(cafile=TLS / "server-ca.crt")
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(TLS / "client.crt", TLS / "client.key")
    try:
        return json.load(urllib.request.urlopen(
            f"https://127.0.0.1:2382/v3/{path}", json.dumps(request).encode(), 5, context=context))
    except urllib.error.HTTPError as error:
        return json.load(error)
    except (OSError, http.client.HTTPException):
        return None


def write_error():
    return (gateway("kv/put", key="bGVhc2U=") or {"message": "no response"}).get("message")


def test_etcd():
    """Defragments this member, and disarms only its own alarm (k3s pkg/etcd/etcd.go, Test)."""
    while not (answer := etcdctl("get", "health")):
        time.sleep(1)
    gateway("maintenance/defragment")
    gateway("maintenance/alarm", action="DEACTIVATE", alarm="NOSPACE", memberID=str(answer["header"]["member_id"]))


def renew_lease():
    """k3s exits with its etcd once its controllers cannot write (k3s#4787, k3s#5158)."""
    failures = 0
    while failures < 5:
        time.sleep(2)
        failures = failures + 1 if "space exceeded" in (write_error() or "") else 0
    fatal("leaderelection lost for k3s")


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
              "heartbeat-interval": 250, "election-timeout": 2500, "enable-grpc-gateway": True}
    config |= {key: json.loads(value) for key, value in SETTINGS["etcd-arg"].items()}
    if reset:
        config |= {"force-new-cluster": True, "listen-peer-urls": "https://127.0.0.1:2380",
                   **dict.fromkeys(["listen-client-urls", "advertise-client-urls"], "https://127.0.0.1:2379")}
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
    return subprocess.Popen([shown_as, f"--config-file={DATA}/config"], executable=ETCD,
                            env={}, stderr=subprocess.PIPE, text=True, preexec_fn=prepare)


def end(number, _frame):
    """The real process has closed the database by the time that it has exited."""
    ENDING.set()
    for etcd in EMBEDDED:
        etcd.kill()
        etcd.wait()
    signal.signal(number, signal.SIG_DFL)
    os.kill(os.getpid(), number)


def run_embedded():
    """k3s: no process is called etcd, and etcd ends with the service."""
    set_parent_death_signal = 1
    etcd = start_etcd("k3s server", lambda: ctypes.CDLL(None).prctl(set_parent_death_signal, signal.SIGKILL))
    EMBEDDED.append(etcd)
    for line in etcd.stderr:
        print(line, end="", flush=True)
        if "permanently removed" in line:
            (DATA / "tombstone").touch()
    if not ENDING.is_set():
        fatal("etcd stopped")


def read_copy_of_database():
    """RKE2 opens a copy before it starts a kubelet (k3s pkg/etcd/store/store.go, rke2#5094)."""
    copy = Path(f"{DATA}-tmp")
    shutil.rmtree(copy, ignore_errors=True)
    (copy / "member/snap").mkdir(parents=True)
    shutil.copy(DATA / "member/snap/db", copy / "member/snap")
    flags = [f"--data-dir={copy}", "--listen-peer-urls=http://127.0.0.1:2400",
             *(f"--{it}-client-urls=http://127.0.0.1:2399" for it in ("listen", "advertise"))]
    etcd = subprocess.Popen(["rke2", *flags], executable=ETCD, env={}, stderr=subprocess.PIPE, text=True)
    for line in etcd.stderr:
        if "opened backend db" in line:
            etcd.kill()
            break
        if '"level":"info"' not in line and '"level":"warn"' not in line:
            print(line, end="", flush=True)
    code = etcd.wait()
    shutil.rmtree(copy)
    if code > 0:
        os._exit(code)


def pod_processes(program):
    found = []
    for pid in (POD_GROUP / "cgroup.procs").read_text().split() if POD_GROUP.exists() else []:
        with contextlib.suppress(OSError):
            found += [int(pid)] * Path(f"/proc/{pid}/cmdline").read_text().startswith(program + "\0")
    return found


def run_pods():
    # RKE2 imports its image archives before it starts the kubelet (rke2#797).
    if (delay := Path("/run/import-delay")).exists():
        time.sleep(int(delay.read_text()))
    """RKE2: the pods have their own cgroup and logs, and outlive the service (rke2 pkg/rke2/spc.go)."""
    POD_GROUP.mkdir(exist_ok=True)
    enter_group = lambda: (POD_GROUP / "cgroup.procs").write_text("0")
    if not pod_processes("kube-apiserver"):
        subprocess.Popen(["kube-apiserver", "-F", f"{ROOT}/server/tls/none"], executable="tail",
                         preexec_fn=enter_group, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    lock = os.open("/run/etcd-pod.lock", os.O_CREAT)
    fcntl.flock(lock, fcntl.LOCK_EX)
    logs = Path(f"/var/log/pods/kube-system_etcd-{HOST}_0123abcd/etcd")
    logs.mkdir(parents=True, exist_ok=True)
    while True:
        if (shim := os.fork()) == 0:
            os.closerange(3, lock)
            os.closerange(lock + 1, 256)
            enter_group()
            with open(logs / f"{len(os.listdir(logs))}.log", "w", buffering=1) as log:
                for line in start_etcd("etcd", None).stderr:
                    log.write(time.strftime("%Y-%m-%dT%H:%M:%S.000000000Z stderr F ", time.gmtime()) + line)
            os._exit(0)
        os.waitpid(shim, 0)
        time.sleep(20)


def probe_pod():
    """The startup and liveness probes do not exclude NOSPACE (rke2 pkg/podtemplate/spec.go)."""
    while True:
        allowed = 25
        while allowed:
            time.sleep(10 / 3)
            try:
                urllib.request.urlopen("http://127.0.0.1:2381/health?serializable=true", timeout=15)
                allowed = 8
            except OSError:
                allowed = allowed - 1 if pod_processes("etcd") else 25
        for pid in pod_processes("etcd"):
            os.kill(pid, signal.SIGTERM)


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
    """Makes this server the only member, under a new name, and exits (k3s pkg/etcd/etcd.go, Reset)."""
    snapshot = SETTINGS.get("cluster-reset-restore-path")
    if snapshot and not (SETTINGS["token"] or TOKEN.exists()):
        fatal("server/token does not exist, please pass --token to complete the restoration")
    if SETTINGS["server"]:
        fatal("cannot perform cluster-reset while server URL is set")
    if RESET_FLAG.exists() and not snapshot:
        fatal("cluster-reset was successfully performed")
    # RKE2 first ends the etcd pod that outlived the service.
    if POD_GROUP.exists():
        for pid in (POD_GROUP / "cgroup.procs").read_text().split():
            os.kill(int(pid), signal.SIGKILL)
    MANIFEST.unlink(missing_ok=True)
    if snapshot:
        # It sets no cluster token, and does not raise the revision.
        DATA.rename(f"{DATA}-old-{int(time.time())}")
        subprocess.run(["etcdctl", "snapshot", "restore", snapshot, f"--data-dir={DATA}", f"--name={HOST}",
                        f"--initial-cluster={HOST}={PEER}", f"--initial-advertise-peer-urls={PEER}"], check=True)
    configure(reset=True)
    RESET_FLAG.touch()
    etcd = start_etcd(f"{PROGRAM} server", None)
    threading.Thread(target=etcd.stderr.read).start()
    # This has no deadline.
    while write_error():
        if etcd.poll() is not None:
            fatal("etcd stopped")
        time.sleep(0.5)
    test_etcd()
    etcd.terminate()
    etcd.wait()
    print("Managed etcd cluster membership has been reset")
    sys.exit(0)


if SETTINGS.get("cluster-reset"):
    reset_cluster()
RESET_FLAG.unlink(missing_ok=True)
if MANIFEST.exists() and not (DATA / "config").exists():
    fatal("the kubelet would now start the previous etcd pod")
if PROGRAM == "rke2" and (DATA / "member/snap/db").exists() and not pod_processes("etcd"):
    read_copy_of_database()
if (ROOT / "server/cred/passwd").exists():
    fatal(f"{ROOT}/server/cred/passwd newer than datastore and could cause a cluster outage. "
          "Remove the file(s) from disk and restart to be recreated from datastore.")
configure()
if PROGRAM == "rke2":
    MANIFEST.parent.mkdir(parents=True, exist_ok=True)
    MANIFEST.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "etcd", "namespace": "kube-system",
                     "labels": {"component": "etcd", "tier": "control-plane"}},
        "spec": {"hostNetwork": True, "containers": [
            {"name": "etcd", "command": ["etcd"], "args": [f"--config-file={DATA}/config"]}]}}))
signal.signal(signal.SIGTERM, end)
for task in [run_pods, probe_pod] if PROGRAM == "rke2" else [run_embedded]:
    threading.Thread(target=task).start()
test_etcd()
began = time.time()
while error := write_error():
    if PROGRAM == "k3s" and time.time() - began > 45:
        fatal(f"failed to save bootstrap data: {error}")
    time.sleep(1)
if PROGRAM == "k3s":
    threading.Thread(target=renew_lease).start()
server = http.server.ThreadingHTTPServer((SETTINGS["node-ip"], 9345 if PROGRAM == "rke2" else 6443), Supervisor)
threading.Thread(target=server.serve_forever).start()
# The real programs are ready only when their API server is.
time.sleep(int(READY_DELAY.read_text()) if READY_DELAY.exists() else 0)
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
manage_learners()
