#!/usr/bin/python3
"""A STAND-IN for `k3s server` and `rke2 server`, selected by the name it is run under.

It runs a real etcd and decides from the files on disk whether to restart, join or create a
cluster. It keeps its CAs in etcd under a key that is derived from its token, and encodes them instead of encrypting them.
It has no Kubernetes or container runtime. Where k3s 1.22 was stricter than today's source, it follows 1.22.
The comments cite k3s at cd1fadb and RKE2 at 6ce1a80. Its probes run three times as often.
If /run/ready-delay exists, it reports readiness that many seconds after etcd has started.
"""
import base64, contextlib, ctypes, fcntl, glob, hashlib, http.server, json, os, secrets, shutil, signal, socket, ssl
import subprocess, sys, threading, time, urllib.request
from pathlib import Path

PROGRAM = Path(sys.argv[0]).name
# Neither distribution puts an etcd binary on the PATH.
ETCD = "/usr/lib/stand-in/etcd"
HOST = socket.gethostname()
EMBEDDED, ENDING = [], threading.Event()


def fatal(message):
    ENDING.set()
    print(time.strftime('time="%Y-%m-%dT%H:%M:%SZ"', time.gmtime()), f'level=fatal msg="{message}"', flush=True)
    for etcd in EMBEDDED:
        etcd.kill()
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


if sys.argv[1] == "--version":
    sys.exit(print(PROGRAM, "version v1.34.0+stand-in"))
SETTINGS = read_settings()
ROOT = Path(SETTINGS["data-dir"] or f"/var/lib/rancher/{PROGRAM}")
DATA, TLS, TOKEN = ROOT / "server/db/etcd", ROOT / "server/tls/etcd", ROOT / "server/token"
SERVER = ROOT / "server"
SHARED_FILES = ["cred/passwd", "tls/server-ca.crt",
                *(f"tls/etcd/{ca}-ca.{kind}" for ca in ("server", "peer") for kind in ("crt", "key"))]
MANIFEST = ROOT / "agent/pod-manifests/etcd.yaml"
POD_GROUP = Path("/sys/fs/cgroup/kubepods")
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


def encode(data):
    return base64.b64encode(data if isinstance(data, bytes) else data.encode()).decode()


def configured_token():
    return Path(SETTINGS["token-file"]).read_text().strip() if "token-file" in SETTINGS else SETTINGS["token"]


def password():
    token = configured_token() or TOKEN.read_text().strip()
    return token.split("::")[1].partition(":")[2] if token.startswith("K10") else token


def write_file(name, text):
    path = SERVER / name
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text() != text:
        path.write_text(text)


def generate_files():
    """Also replaces the certificates of another CA (k3s pkg/daemons/control/deps/deps.go)."""
    write_file("cred/passwd", password())
    write_file("tls/server-ca.crt", (TLS / "server-ca.crt").read_text())
    names = f"subjectAltName=DNS:localhost,DNS:{HOST},IP:127.0.0.1,IP:{SETTINGS['node-ip']}"
    for pair, ca in [("client", "server"), ("server-client", "server"), ("peer-server-client", "peer")]:
        def openssl(line):
            return subprocess.run(["openssl", *line.split()], cwd=TLS, capture_output=True).returncode
        if openssl(f"verify -CAfile {ca}-ca.crt {pair}.crt") and openssl(
                f"req -config /dev/null -x509 -days 365 -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 "
                f"-subj /CN=etcd -addext {names} -addext extendedKeyUsage=serverAuth,clientAuth "
                f"-CA {ca}-ca.crt -CAkey {ca}-ca.key -keyout {pair}.key -out {pair}.crt"):
            fatal(f"cannot sign {pair}.crt")


def stored_files():
    """Returns the CAs in etcd, and saves the server's own if there are none (k3s pkg/cluster/storage.go)."""
    key = encode("/bootstrap/" + hashlib.sha256(password().encode()).hexdigest()[:12])
    while "header" not in (answer := gateway("kv/range", key=encode("/bootstrap/"), range_end=encode("/bootstrap0")) or {}):
        time.sleep(1)
    if stored := {it["key"]: it["value"] for it in answer.get("kvs", [])}:
        if key not in stored:
            fatal("bootstrap data already found and encrypted with different token")
        return json.loads(base64.b64decode(base64.b64decode(stored[key])))
    files = {name: [(SERVER / name).read_text(), (SERVER / name).stat().st_mtime] for name in SHARED_FILES}

    def field(number, data):
        return bytes([number << 3 | 2, len(data) & 127 | 128, len(data) >> 7]) + data
    root_ca = field(2, field(2, field(1, b"ca.crt") + field(2, files["tls/server-ca.crt"][0].encode())))
    for name, value in [("namespaces/kube-system", b""), ("configmaps/kube-system/kube-root-ca.crt", root_ca)]:
        gateway("kv/put", key=encode(f"/registry/{name}"), value=encode(b"k8s\0" + value))
    gateway("kv/put", key=key, value=encode(encode(json.dumps(files))))
    return files


def reconcile(files, reset=False):
    """k3s pkg/cluster/bootstrap.go"""
    differing = [name for name, (text, _) in files.items()
                 if not (SERVER / name).exists() or (SERVER / name).read_text() != text]
    if reset:
        shutil.copytree(SERVER / "tls", SERVER / f"tls-{int(time.time())}")
    elif newer := [str(SERVER / name) for name in differing
                   if (SERVER / name).exists() and (SERVER / name).stat().st_mtime - files[name][1] >= 3]:
        fatal(f"{', '.join(newer)} newer than datastore and could cause a cluster outage. "
              "Remove the file(s) from disk and restart to be recreated from datastore.")
    for name in differing:
        write_file(name, files[name][0])
        os.utime(SERVER / name, (files[name][1],) * 2)
    generate_files()


def ca_hash(files):
    return hashlib.sha256(files["tls/server-ca.crt"][0].encode()).hexdigest()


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
        if self.headers["Authorization"] != password():
            return self.send_error(401)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"critical": CRITICAL, "files": FILES, **etcdctl("member", "list")}).encode())


def join(name, token):
    if not token:
        fatal("token is required to join a cluster")
    url = SETTINGS["server"].replace("https:", "http:") + "/db/info"
    try:
        request = urllib.request.Request(url, headers={"Authorization": password()})
        peer = json.load(urllib.request.urlopen(request, timeout=20))
    except (OSError, TypeError) as error:
        fatal(f"failed to get CA certs: {error}")
    if peer["critical"] != CRITICAL:
        fatal("critical configuration value mismatch between servers")
    if token.startswith("K10") and token[3:].split("::")[0] not in ("", ca_hash(peer["files"])):
        fatal("failed to validate token: token CA hash does not match the Cluster CA certificate hash")
    reconcile(peer["files"])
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
        others = join(name, configured_token()) if SETTINGS["server"] else []
        generate_files()
        config |= {"initial-advertise-peer-urls": PEER,
                   "initial-cluster": ",".join([*others, f"{name}={PEER}"]),
                   "initial-cluster-state": "existing" if others else "new"}
    for side, pair, ca in [("client", "server-client", "server"), ("peer", "peer-server-client", "peer")]:
        config[f"{side}-transport-security"] = {
            "cert-file": f"{TLS}/{pair}.crt", "key-file": f"{TLS}/{pair}.key",
            "trusted-ca-file": f"{TLS}/{ca}-ca.crt", "client-cert-auth": True}
    (DATA / "config").write_text(json.dumps(config, indent=1))


def start_etcd(shown_as, prepare):
    return subprocess.Popen([shown_as, f"--config-file={DATA}/config"], executable=ETCD,
                            env={}, stderr=subprocess.PIPE, text=True, preexec_fn=prepare)


def end(number, _frame):
    """The real process has closed the database by the time that it has exited."""
    ENDING.set()
    for etcd in EMBEDDED:
        etcd.kill()
        etcd.wait()
    if PROGRAM == "k3s":
        fatal("leaderelection lost for k3s")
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
    """The copy stays behind if it cannot be opened (k3s pkg/etcd/store/store.go, rke2#5094)."""
    copy = Path(f"{DATA}-tmp")
    shutil.rmtree(copy, ignore_errors=True)
    (copy / "member/snap").mkdir(parents=True)
    shutil.copy(DATA / "member/snap/db", copy / "member/snap")
    flags = [f"--data-dir={copy}", "--listen-peer-urls=http://127.0.0.1:2400",
             *(f"--{it}-client-urls=http://127.0.0.1:2399" for it in ("listen", "advertise"))]
    etcd = subprocess.Popen([PROGRAM, *flags], executable=ETCD, env={}, stderr=subprocess.PIPE, text=True)
    for line in etcd.stderr:
        if "opened backend db" in line:
            etcd.kill()
            break
        if '"level":"info"' not in line and '"level":"warn"' not in line:
            print(line, end="", flush=True)
    code = etcd.wait()
    if code > 0:
        os._exit(code)
    shutil.rmtree(copy)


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
    if (DATA / "member/snap/db").exists():
        read_copy_of_database()
    # RKE2 first ends the etcd pod that outlived the service.
    if POD_GROUP.exists():
        for pid in (POD_GROUP / "cgroup.procs").read_text().split():
            os.kill(int(pid), signal.SIGKILL)
    MANIFEST.unlink(missing_ok=True)
    if not configured_token() and (SERVER / "cred/passwd").exists():
        TOKEN.write_text((SERVER / "cred/passwd").read_text())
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
    EMBEDDED.append(etcd)
    reconcile(stored_files(), reset=True)
    etcd.terminate()
    etcd.wait()
    print("Managed etcd cluster membership has been reset")
    sys.exit(0)


if SETTINGS.get("cluster-reset"):
    reset_cluster()
RESET_FLAG.unlink(missing_ok=True)
if MANIFEST.exists() and not (DATA / "config").exists():
    fatal("the kubelet would now start the previous etcd pod")
if (DATA / "member/snap/db").exists() and not pod_processes("etcd") and (PROGRAM == "rke2" or not SETTINGS["server"]):
    read_copy_of_database()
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
reconcile(FILES := stored_files())
TOKEN.write_text(f"K10{ca_hash(FILES)}::server:{password()}\n")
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
