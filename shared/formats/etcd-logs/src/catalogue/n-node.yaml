# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: "N"
title: "The node: its disks, memory, security policy and network"
signatures:

  - id: disk-failing
    severity: fatal
    rank: 29
    role: node
    origin: node
    writers: etcd
    title: "the kernel reports errors of a disk"
    meaning: >-
      The controller, the block layer or the file system reports an error. New data on that disk would be
      damaged too.
    remedy: >-
      If this device holds the data, replace it before you repair the member.
    references:
      - "Linux block/blk-core.c"
    anywhere:
      - { text: " error, dev ", needs: ["I/O error", "critical ", "timeout error", "transport error", "protection error", "offline error"], except: ["dev loop", "dev sr", "dev fd", "device loop"] }
      - { text: "Buffer I/O error on dev", except: ["dev loop", "dev sr", "dev fd", "device loop"] }
      - { text: "EXT4-fs error (device", except: ["dev loop", "dev sr", "dev fd", "device loop"] }
      - { text: "BTRFS error (device", except: ["dev loop", "dev sr", "dev fd", "device loop"] }
      - { text: "Aborting journal on device", except: ["dev loop", "dev sr", "dev fd", "device loop"] }
      - { text: "Disabling device after reset failure" }
      - { text: "Removing after probe failure" }
      - { text: "Device not ready; aborting" }
      - { text: "reset controller", needs: ["nvme"] }
      - { text: "rejecting I/O to offline device" }
      - { text: "Unrecovered read error" }
      - { text: "failed command: READ" }
      - { text: "failed command: WRITE" }
      - { text: "metadata I/O error" }
      - { text: "log I/O error" }
      - { text: "Shutting down filesystem" }
      - { text: "Metadata corruption detected" }
    texts: []

  - id: fs-unsupported
    severity: fatal
    rank: 31
    role: node
    origin: node
    writers: etcd
    title: "the file system does not support an operation that etcd needs"
    meaning: >-
      etcd needs locks, mmap and fsync, which some network and shared file systems lack. The data is not
      shown to be damaged, and new data on that volume would fail too.
    remedy: >-
      Keep the data, and move it to a local file system that supports locks and mmap.
    references:
      - "errno ENOTSUPP"
    anywhere:
      - { text: "errno 524" }
      - { text: "o locks available" }
      - { text: "tale file handle" }
      - { text: "tale NFS file handle" }
    texts:
      - text: "errno 524"
        kind: os
      - text: "no locks available"
        kind: os

  - id: node-memory
    severity: error
    rank: 35
    role: node
    origin: node
    writers: etcd
    title: "the node is short of memory"
    meaning: >-
      The kernel evicts pages, or it or a controller ends processes. etcd then waits for pages of its database, even if it is
      not ended itself.
    remedy: >-
      Find what uses the memory of this node and limit it, or add memory.
    references:
      - "Linux mm/oom_kill.c"
    anywhere:
      - { text: "Out of memory: Kill" }
      - { text: "oom-kill:constraint=CONSTRAINT_NONE" }
      - { text: "OOM controller triggered" }
      - { text: "due to memory pressure" }
      - { text: "page allocation failure" }
      - { text: "System OOM encountered" }
      - { text: "low on resource: memory" }
      - { text: "attempting to reclaim", needs: ["memory"] }
      - { text: "Under memory pressure, flushing caches" }
      # Open vSwitch counts the pages that it had to read back during one stall.
      - { text: "|WARN|faults: ", except: [" 0 major", " 1 major", " 2 major", " 3 major", " 4 major", " 5 major", " 6 major", " 7 major", " 8 major", " 9 major"] }
    texts: []

  - id: security-policy
    severity: error
    rank: 32
    role: node
    origin: node
    writers: etcd
    title: "SELinux or AppArmor denies an access"
    meaning: >-
      A security policy that is missing or wrong keeps etcd or its supervisor from its files or ports.
    remedy: >-
      Install the policy package of your distribution, or correct the labels or the profile that the line
      names.
    references:
      - "Linux security/selinux/avc.c"
    anywhere:
      - { text: "avc:  denied", needs: ["etcd", "rke2", "k3s", "container_t"], except: ["permissive=1"] }
      - { text: "avc: denied", needs: ["etcd", "rke2", "k3s", "container_t"], except: ["permissive=1"] }
      - { text: "SELinux is preventing", needs: ["etcd", "rke2", "k3s"] }
      - { text: "selinux policy may need to be applied" }
      - { text: "DENIED", needs: ["apparmor="] }
    texts: []

  - id: net-dropped
    severity: error
    rank: 48
    role: network
    origin: node
    writers: etcd
    title: "the node drops or refuses connections"
    meaning: >-
      A link is down, a firewall blocks the ports of etcd, or the connection tracking table is full.
    remedy: >-
      Correct the link, the firewall or the limit that the line names. Members need the TCP ports 2379
      and 2380.
    references:
      - "Linux net/netfilter/nf_conntrack_core.c"
    anywhere:
      - { text: "table full, dropping packet" }
      - { text: "NIC Link is Down" }
      - { text: "Lost carrier", except: ["veth", "cali", "lxc", "docker", "cni"] }
      - { text: "neighbor table overflow" }
      - { text: "DPT=2380" }
      - { text: "DPT=2379" }
      - { text: "o route to host", needs: [":2379", ":2380"] }
      - { text: "etwork is unreachable", needs: [":2379", ":2380"] }
    texts: []
