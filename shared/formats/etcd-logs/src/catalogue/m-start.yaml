# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
# If a line matches several entries or texts, the first is the most specific.
group: M
title: "Errors of the kubelet, the runtime and systemd that keep etcd from starting"
signatures:

  - id: kubelet-flag
    severity: fatal
    rank: 23
    role: start
    origin: node
    writers: any
    title: "the kubelet exits because of an unknown flag or feature gate"
    cause: "the kubelet exits because it does not accept {flag}"
    meaning: >-
      An upgrade removed the flag or feature gate, or its name is misspelled. Without the kubelet,
      nothing starts the etcd pod.
    remedy: >-
      Remove the setting from the kubelet's configuration file or from the environment files of its
      systemd unit. Then restart the kubelet.
    over_when: [ready, kubelet]
    references:
      - "kubernetes cmd/kubelet/app/server.go"
    texts:
      - text: "unknown flag: --{flag:word}"
        except: ["Error: unknown flag: --data-dir"]
        kind: plain
      - text: "unrecognized feature gate: {flag:word}"
        kind: plain
        except: ["for flag -feature-gates"]
      - text: "cannot set feature gate {flag:word} to "
        kind: plain
        except: ["for flag -feature-gates"]

  - id: kubelet-config
    severity: fatal
    rank: 23
    role: start
    origin: node
    writers: any
    title: "the kubelet exits because its configuration is missing or invalid"
    cause: "the kubelet exits because it cannot load {path}"
    meaning: >-
      The kubelet reads and validates its configuration before it starts any pod. The file is also
      missing on a node that was reset or has not joined a cluster.
    remedy: >-
      Correct the error that the message names, or restore the kubelet's configuration file from
      another control-plane node. Then restart the kubelet.
    over_when: [ready, kubelet]
    references:
      - "kubernetes cmd/kubelet/app/server.go"
    texts:
      - text: "failed to load Kubelet config file {path:word}, error"
        kind: plain
      - text: "failed to load kubelet config file, path: {path:word}, error"
        kind: plain
      - text: "ailed to load kubelet config file"
        kind: plain
      - text: "ailed to validate kubelet configuration"
        kind: plain
      - text: "misconfiguration: kubelet cgroup driver"
        kind: plain

  - id: kubelet-swap
    severity: fatal
    rank: 23
    role: start
    origin: node
    writers: any
    title: "the kubelet exits because swap is on"
    meaning: >-
      The kubelet refuses to run with swap unless failSwapOn is false. Swap that was turned off with
      `swapoff` comes back after a reboot.
    remedy: >-
      Turn swap off and restart the kubelet. To keep swap off after a reboot, remove it from
      /etc/fstab or mask its systemd unit.
    over_when: [ready, kubelet]
    references:
      - "kubernetes pkg/kubelet/cm/container_manager_linux.go"
    texts:
      - text: "unning with swap on is not supported"
        kind: plain

  - id: kubelet-certificate
    severity: fatal
    rank: 23
    role: start
    origin: node
    writers: any
    title: "the kubelet exits because its client certificate or kubeconfig is expired or missing"
    meaning: >-
      Without a valid client certificate, the kubelet tries its bootstrap kubeconfig, which is
      usually deleted after the node joins. It then exits before it starts any pod.
    remedy: >-
      Give the kubelet a kubeconfig with a valid client certificate, usually in
      /etc/kubernetes/kubelet.conf. Then restart the kubelet.
    over_when: [ready, kubelet]
    references:
      - "kubernetes pkg/kubelet/certificate/bootstrap/bootstrap.go"
    texts:
      - text: "unable to load bootstrap kubeconfig"
        kind: plain
      - text: "failed to run Kubelet: invalid kubeconfig"
        kind: plain
      - text: "failed to initialize client certificate store"
        kind: plain

  - id: runtime-down
    severity: fatal
    rank: 23
    role: start
    origin: node
    writers: any
    title: "the kubelet cannot reach the container runtime"
    meaning: >-
      The runtime is stopped, its CRI plugin is disabled, or the kubelet is configured with another
      socket.
    remedy: >-
      Start the container runtime, and read its journal if it fails. Check that its CRI plugin is
      enabled and that the kubelet uses its socket.
    over_when: [ready, kubelet, pod]
    references:
      - "kubernetes pkg/kubelet/kuberuntime/kuberuntime_manager.go"
    texts:
      - text: "validate service connection: "
        kind: plain
      - text: "get remote runtime typed version failed"
        kind: plain
      - text: "unable to determine runtime API version"
        kind: plain
      - text: "failed to get docker version"
        kind: plain
      - text: "dial unix"
        kind: plain
        needs: ["containerd.sock", "crio.sock", "cri-dockerd.sock"]
        except: ["container factory"]

  - id: kubelet-pod-path
    severity: fatal
    rank: 24
    role: start
    origin: node
    writers: any
    title: "the kubelet's directory of static pods does not exist"
    cause: "the kubelet looks for static pods in {path}, which does not exist"
    meaning: >-
      The kubelet starts etcd from a manifest in the directory that staticPodPath names. A worker
      node does not need that directory.
    remedy: >-
      Set staticPodPath in the kubelet's configuration to the directory with etcd's manifest and
      restart the kubelet, or move the directory back.
    over_when: [ready, pod]
    references:
      - "kubernetes pkg/kubelet/config/file.go"
    texts:
      - text: "path does not exist, ignoring\" path={path:quoted}"
        kind: plain
      - text: "Unable to read config path {path:quoted}: path does not exist"
        kind: plain

  - id: manifest-unreadable
    severity: fatal
    rank: 24
    role: start
    origin: node
    writers: any
    title: "the kubelet cannot read etcd's manifest"
    meaning: >-
      The manifest is not valid YAML, or does not describe a valid pod. The kubelet ignores it.
    remedy: >-
      Correct the line or field of the manifest that the message names. The kubelet then starts etcd
      without a restart.
    over_when: [ready, pod]
    references:
      - "kubernetes pkg/kubelet/config/file.go"
    texts:
      - text: "Could not process manifest file"
        kind: plain
      - text: "Can't process manifest file"
        kind: plain
      - text: "can't process config file"
        kind: plain

  - id: pod-rejected
    severity: fatal
    rank: 24
    role: start
    origin: node
    writers: any
    title: "the kubelet rejects the etcd pod"
    cause: "the kubelet rejects the etcd pod because the node has too little {resource}"
    meaning: >-
      The kubelet admits a static pod only if the node meets its resource requests and other
      requirements.
    remedy: >-
      Lower the resource request or correct the requirement in etcd's manifest, so that the pod fits
      on the node.
    over_when: [ready, pod]
    references:
      - "kubernetes pkg/kubelet/lifecycle/predicate.go"
    texts:
      - text: "reclaim resources: [(res: {resource:word}, q"
        kind: plain
      - text: "Node didn't have enough resource: {resource:word}, requested"
        kind: plain
      - text: "Failed to admit pod"
        kind: plain
      - text: "Pod admission denied"
        kind: plain

  - id: pause-image
    severity: fatal
    rank: 24
    role: start
    origin: node
    writers: any
    title: "the runtime cannot get the pause image"
    cause: "the runtime cannot get the pause image {image}"
    meaning: >-
      Every pod needs the pause image for its sandbox. The image is not on the node, and the runtime
      cannot pull it.
    remedy: >-
      Pull or import the pause image, or correct its name in the configuration of the container
      runtime.
    over_when: [ready, pod]
    references:
      - "containerd internal/cri/server/podsandbox/sandbox_run.go"
    texts:
      - text: "failed to get sandbox image {image:word}"
        kind: plain
      - text: "failed pulling image {image:word}"
        kind: plain
      - text: "initializing source docker://{image:word}"
        kind: plain
        needs: ["creating pod sandbox"]

  - id: pod-image
    severity: fatal
    rank: 24
    role: start
    origin: node
    writers: any
    title: "the runtime cannot get etcd's image"
    cause: "the runtime cannot get the image {image}"
    meaning: >-
      The image is not on the node and cannot be pulled, or its name is invalid.
    remedy: >-
      Correct the image in etcd's manifest, or pull or import it on the node.
    details: >-
      Bitnami has moved its older tags from the repository `bitnami` to `bitnamilegacy`.
    over_when: [ready, pod]
    references:
      - "kubernetes pkg/kubelet/images/image_manager.go"
    anywhere:
      - { text: "ailed to pull image", needs: ["etcd:", "etcd@"], except: ["backup", "defrag"] }
      - { text: "ack-off pulling image", needs: ["etcd:", "etcd@"], except: ["backup", "defrag"] }
      - { text: "error pulling image", needs: ["/etcd"] }
      - { text: "pull access denied", needs: ["etcd:", "etcd@"], except: ["backup", "defrag"] }
    texts:
      - text: "Back-off pulling image {image:word}"
        kind: plain
      - text: "failed to pull and unpack image {image:word}"
        kind: plain
        except: ["sandbox image"]
      - text: "Container image {image:word} is not present with pull policy of Never"
        kind: plain
      - text: "Failed to apply default image tag {image:word}"
        kind: plain
      - text: "with ErrImagePull: "
        kind: plain

  - id: program-missing
    severity: fatal
    rank: 24
    role: start
    origin: node
    writers: any
    title: "the container's command does not exist in its image"
    cause: "the container's command {program} does not exist in its image"
    meaning: >-
      The runtime created the container but could not find its program. etcd never ran, so it wrote
      no log.
    remedy: >-
      Correct the command in the definition of etcd's container, or use an image that contains the
      program.
    over_when: [ready, pod]
    references:
      - "runc libcontainer/standard_init_linux.go"
    texts:
      - text: "exec: {program:word}: executable file not found"
        kind: plain
        needs: ["ontainer"]
      - text: "exec: {program:word}: stat "
        kind: plain
      - text: "executable file `{program:word}` not found"
        kind: plain

  - id: pod-cannot-start
    severity: fatal
    rank: 24
    role: start
    origin: node
    writers: any
    title: "a volume of etcd's container cannot be mounted"
    cause: "{path} cannot be mounted in etcd's container"
    meaning: >-
      A path on the node is missing or has another type than the volume declares. A data disk that
      is not mounted can cause this.
    remedy: >-
      Correct the volume's path or type, or mount the disk that holds the path. Do not create an
      empty data directory in its place.
    over_when: [ready, pod]
    references:
      - "kubernetes pkg/volume/hostpath/host_path.go"
    texts:
      - text: "hostPath type check failed: {path:any} is not a"
        kind: plain
      - text: "error mounting {path:word} to rootfs"
        kind: plain
      - text: "bind source path does not exist: {path:word}"
        kind: plain
      - text: "error while creating mount source path {path:word}"
        kind: plain
      - text: "failed to mkdir {path:word}"
        kind: plain

  - id: unit-file-missing
    severity: fatal
    rank: 23
    role: start
    origin: node
    writers: any
    title: "systemd cannot read an environment file of etcd's unit"
    meaning: >-
      systemd does not run the unit's command if a required EnvironmentFile is missing or
      unreadable.
    remedy: >-
      Restore the file that EnvironmentFile names in the unit, or correct its path. Then start the
      unit.
    references:
      - "systemd.exec(5)"
    texts:
      - text: "Failed to load environment files"
        kind: plain
