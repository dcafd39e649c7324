# The format is described in docs/reference/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: I
title: "TLS, network, operating system"
signatures:

  - id: tls-bad-cert
    severity: error
    rank: 44
    title: "a TLS certificate was refused by the other side"
    meaning: >-
      The other side did not accept our certificate, or this side rejected a connection: wrong
      CA, expired, wrong name or usage. The reason stands in the other side's log. A mere EOF
      is only a health probe.
    remedy: >-
      Compare issuer, validity, SANs and key usage at both ends; --trusted-ca-file must match
      on all members.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "etcd docs: op-guide/security"
      - "etcd embed/config_logging.go"
      - "Go crypto/tls"
    texts:
      - text: "remote error: tls: bad certificate"
        kind: os
      - text: "rejected connection from \"{client:any}\" (error {reason:quoted}, ServerName {name:quoted})"
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
        needs: ["tls: ", "x509: "]
      - text: "rejected connection"
        kind: zap-msg
        in: "etcd 3.3.27 .. etcd 3.7.1"
        wrapper: true
        needs: ["tls: ", "x509: "]
      - text: "rejected connection on client endpoint"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.7.1"
        wrapper: true
        needs: ["tls: ", "x509: "]
      - text: "rejected connection on peer endpoint"
        kind: zap-msg
        in: "etcd 3.5.33 .. etcd 3.7.1"
        wrapper: true
        needs: ["tls: ", "x509: "]

  - id: tls-expired
    severity: critical
    rank: 40
    title: "a certificate is outside its validity"
    meaning: >-
      A certificate has expired or is not valid yet, or the clock of the host is wrong.
    remedy: >-
      Renew: `kubeadm certs renew`, `rke cert rotate`, `rke2 certificate rotate` or `k3s
      certificate rotate`. Check the clocks.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "kubernetes/kubernetes#106407"
      - "Go crypto/x509"
    texts:
      - text: "x509: certificate has expired or is not yet valid"
        kind: os
      - text: "remote error: tls: expired certificate"
        kind: os

  - id: tls-unknown-ca
    severity: error
    rank: 41
    title: "a certificate comes from an unknown CA"
    meaning: >-
      The certificate was signed by a CA that the reader does not trust: a new node with a CA
      of its own, or a rotation that stopped half-way.
    remedy: >-
      Put the same etcd CA on all members.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Go crypto/x509"
      - "Go crypto/tls"
    texts:
      - text: "x509: certificate signed by unknown authority"
        kind: os
      - text: "tls: failed to verify certificate: x509: {reason:any}"
        kind: os
        wrapper: true
      - text: "remote error: tls: unknown certificate authority"
        kind: os

  - id: tls-san
    severity: error
    rank: 42
    title: "a certificate is not for this address"
    meaning: >-
      The address or name used is not among the SANs of the certificate; etcd also checks the
      remote address of a peer itself.
    remedy: >-
      Issue the certificate again with the right SANs; beware of NAT and changed addresses.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "etcd#11770"
      - "etcd#13485"
      - "etcd#15740"
      - "etcd client/pkg/transport/listener_tls.go"
    texts:
      - text: "x509: certificate is valid for {valid:any}, not {address:any}"
        kind: os
      - text: "x509: cannot validate certificate for {address:word} because it doesn't contain any IP SANs"
        kind: os
      - text: "tls: {address:quoted} does not match any of DNSNames {names:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: tls-eku
    severity: error
    rank: 43
    title: "a certificate has the wrong usage or is missing"
    meaning: >-
      The certificate lacks clientAuth or serverAuth, or this member sent none to another.
    remedy: >-
      Server and peer certificates of etcd need both usages. Give the client a certificate.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "etcd docs: op-guide/security"
      - "Go crypto/tls"
    texts:
      - text: "x509: certificate specifies an incompatible key usage"
        kind: os
      - text: "remote error: tls: certificate required"
        kind: os

  - id: tls-no-client-cert
    severity: refused
    rank: 75
    title: "a client without a certificate was refused"
    meaning: >-
      Somebody connected without a certificate, and etcd is told to want one (--client-cert-auth, for
      its peers --peer-client-cert-auth). This member is well: scanners, probes and tools that were
      given no certificate leave this, and so does another member that lacks its own.
    remedy: >-
      The line names the address: give what connects from there a certificate of etcd's CA.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "etcd docs: op-guide/security"
      - "Go crypto/tls"
    texts:
      - text: "tls: client didn't provide a certificate"
        kind: os

  - id: tls-plain
    severity: error
    rank: 43
    title: "http and https are mixed up"
    meaning: >-
      One side speaks TLS and the other does not.
    remedy: >-
      Use the same scheme in the flags and in the member list.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Go crypto/tls"
      - "Go net/http"
    texts:
      - text: "tls: first record does not look like a TLS handshake"
        kind: os
      - text: "server gave HTTP response to HTTPS client"
        kind: os

  - id: tls-file
    severity: fatal
    rank: 34
    title: "a certificate or key file is unusable"
    meaning: >-
      A certificate or key file is missing, empty, not PEM, or the key belongs to another
      certificate.
    remedy: >-
      Check the paths in the flags and the mounts.
    references:
      - "Go crypto/tls"
    texts:
      - text: "tls: failed to find any PEM data in certificate input"
        kind: os
      - text: "tls: private key does not match public key"
        kind: os
      - text: "open {path:any}: no such file or directory"
        kind: os
        except: ["/member/", ".wal", ".snap", "snap/db", "/proc/", "/sys/"]

  - id: net-refused
    severity: error
    rank: 54
    title: "a connection was refused"
    meaning: >-
      Nothing listens at the address: etcd is down there, or listens elsewhere.
    remedy: >-
      See the state and the last log lines of that process or container.
    echo: true
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Rancher docs: troubleshooting etcd"
    texts:
      - text: "connect: connection refused"
        kind: os

  - id: net-timeout
    severity: error
    rank: 54
    title: "a connection timed out"
    meaning: >-
      Packets are lost or filtered (firewall, security group, routing), or the server is too
      slow. For etcdctl "context deadline exceeded" often hides a TLS error that the server's
      log shows.
    remedy: >-
      Test ports 2379 and 2380 in both directions and read the server's log.
    echo: true
    repeats_seconds: 30
    over_when: [ready, peer, leader]
    references:
      - "Rancher docs: troubleshooting etcd"
      - "Go net"
    texts:
      - text: "i/o timeout"
        kind: os
      - text: "context deadline exceeded"
        kind: os
      - text: "no route to host"
        kind: os
      - text: "network is unreachable"
        kind: os

  - id: net-dns
    severity: error
    rank: 49
    title: "a host name does not resolve"
    cause: "the name {host} does not resolve"
    meaning: >-
      A name in a URL is unknown to the resolver.
    remedy: >-
      Repair DNS or use addresses.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Go net"
    texts:
      - text: "lookup {host:word} on {resolver:word}: no such host"
        kind: os
      - text: "no such host"
        kind: os

  - id: bind
    severity: fatal
    rank: 30
    title: "a port is taken"
    cause: "another process already listens on {address}"
    meaning: >-
      Another process listens on 2379 or 2380: an old etcd container, or a second static pod.
    remedy: >-
      See `ss -ltnp`, and which of the two is the member: stop the other one.
    references:
      - "etcd embed/etcd.go"
    texts:
      - text: "listen tcp {address:word}: bind: address already in use"
        kind: os
      - text: "bind: address already in use"
        kind: os
      - text: "creating peer listener failed"
        kind: zap-msg
        in: "etcd 3.4.45 .. etcd 3.7.1"
        wrapper: true

  - id: bind-addr
    severity: fatal
    rank: 30
    title: "the listen address is not one of this host"
    cause: "this host has no address {address} to listen on"
    meaning: >-
      A listen URL has an address that this host does not have (it changed, or a virtual
      address is elsewhere), or a name.
    remedy: >-
      Correct the --listen-*-urls.
    references:
      - "etcd embed/config.go"
    texts:
      - text: "listen tcp {address:word}: bind: cannot assign requested address"
        kind: os
      - text: "bind: cannot assign requested address"
        kind: os
      - text: "expected IP in URL for binding ({url:any})"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: perm
    severity: fatal
    rank: 32
    title: "access to the data directory is denied"
    meaning: >-
      Owner, mode or SELinux label of the data directory do not let this user in, for example
      after data was moved as root.
    remedy: >-
      Use chown, chmod 0700 and restorecon; keep owner, mode and label when data is moved.
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "permission denied"
        kind: os
        except: ["etcdserver: permission denied"]
      - text: "cannot access data directory: {reason:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
        wrapper: true
      - text: "cannot write to member directory: {reason:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
        wrapper: true
      - text: "cannot write to WAL directory: {reason:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
        wrapper: true

  - id: env-unknown
    severity: info
    rank: 95
    title: "an unknown ETCD_ variable is set"
    meaning: >-
      An environment variable begins with ETCD_ but is no flag. Kubernetes makes such ones
      when a Service is called etcd.
    remedy: >-
      Ignore it, or set enableServiceLinks: false.
    references:
      - "etcd#15090"
      - "etcd pkg/flags/flag.go"
    texts:
      - text: "unrecognized environment variable"
        kind: zap-msg
        in: "etcd 3.3.27 .. etcd 3.7.1"

  - id: data-junk
    severity: warning
    rank: 80
    title: "foreign files lie in the data directory"
    meaning: >-
      There are files in the data directory that etcd does not know, for example a backup.
    remedy: >-
      Move backups outside the data directory. What `kubectl etcd-replace` has set aside there
      (`member.before-TIME`) goes with `kubectl etcd-replace cleanup`.
    persists: true
    references:
      - "etcd etcdmain/etcd.go"
    texts:
      - text: "found invalid file under data directory"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: flags
    severity: fatal
    rank: 19
    title: "the flags are wrong"
    meaning: >-
      Flags contradict each other, are unknown, or belong to another version.
    remedy: >-
      Read the flag named in the message and use only flags that this version knows.
    references:
      - "etcd etcdmain/etcd.go"
      - "etcd pkg/flags/flag.go"
      - "etcd embed/config.go"
    texts:
      - text: "error verifying flags, {reason:any}. See 'etcd --help'."
        kind: capnslog
        in: "etcd 3.3.27 .. etcd 3.4.45"
        wrapper: true
      - text: "failed to verify flags"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        wrapper: true
      - text: "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "conflicting environment variable {variable:quoted} is shadowed by corresponding command-line flag"
        kind: capnslog
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "--advertise-client-urls is required when --listen-client-urls is set explicitly"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "flag provided but not defined: -{flag:word}"
        kind: os
