# The format is described in docs/development/design/log-signatures.md; `cargo test -p etcd-logs` checks every entry.
group: I
title: "TLS, network, operating system"
signatures:

  - id: tls-bad-cert
    severity: error
    rank: 44
    role: tls
    origin: connection
    writers: etcd
    title: "a TLS certificate was rejected"
    meaning: >-
      One side of a connection rejected the other's certificate. The log of the side that
      rejected it gives the reason. A connection that ends with only EOF is usually a health
      probe.
    remedy: >-
      Check the issuer, expiry date, SANs and key usage of the certificates at both ends, and any
      allowed names such as --peer-cert-allowed-cn. All members must trust the same CA.
    repeats_seconds: 30
    explained_by: [tls-expired, tls-unknown-ca, tls-san, tls-eku]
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
      - text: "client certificate authentication failed"
        kind: any

  - id: tls-expired
    severity: critical
    rank: 40
    role: tls
    rule: cert-expired
    origin: connection
    writers: etcd
    title: "a certificate has expired or is not yet valid"
    meaning: >-
      A certificate has expired or is not valid yet, or the clock of the host is wrong.
    remedy: >-
      Check the clock, then renew the certificates before you restart anything. The data is not
      affected.
    details: >-
      `kubectl etcd-health --ssh USER@HOST` prints the commands for your distribution.
    rancher_remedy: >-
      Check the clock. Then stop the server, rotate its certificates, and start it again.
    rancher_details: >-
      To rotate them, run `k3s certificate rotate` or `rke2 certificate rotate`. We have not run
      these commands.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "kubernetes/kubernetes#106407"
      - "Go crypto/x509"
    anywhere:
      - { text: "certificate has expired" }
    texts:
      - text: "x509: certificate has expired or is not yet valid"
        kind: os
      - text: "remote error: tls: expired certificate"
        kind: os

  - id: tls-unknown-ca
    severity: error
    rank: 41
    role: tls
    rule: cert-foreign
    origin: connection
    writers: etcd
    title: "a certificate is signed by an unknown CA"
    meaning: >-
      The certificate was signed by a CA that the other side does not trust. A new node has its own
      CA, or a CA rotation is incomplete.
    remedy: >-
      Sign all member certificates with the same etcd CA, and trust that CA on every member.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Go crypto/x509"
      - "Go crypto/tls"
    anywhere:
      - { text: "certificate signed by unknown authority" }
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
    role: tls
    origin: connection
    writers: etcd
    title: "a certificate is not valid for this address"
    meaning: >-
      The address or name used is not among the SANs of the certificate; etcd also checks the
      remote address of a peer itself.
    remedy: >-
      Reissue the certificate with this address in its SANs, after you check for NAT or a changed
      node address. If a peer port rejected the address of your workstation, change nothing: a
      health check connected from there to read the certificate.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "etcd#11770"
      - "etcd#13485"
      - "etcd#15740"
      - "etcd client/pkg/transport/listener_tls.go"
    anywhere:
      - { text: "x509: certificate is valid for" }
    texts:
      - text: "x509: certificate is valid for {valid:any}, not {address:any}"
        kind: os
      - text: "x509: cannot validate certificate for {address:word} because it doesn't contain any IP SANs"
        kind: os
      - text: "tls: {address:quoted} does not match any of DNSNames {names:any}"
        kind: any
        in: "etcd 3.3.27 .. etcd 3.7.1"
      - text: "x509: certificate is not valid for any names"
        kind: os
      - text: "x509: certificate relies on legacy Common Name field"
        kind: os

  - id: tls-eku
    severity: error
    rank: 43
    role: tls
    origin: connection
    writers: etcd
    title: "a certificate is missing or has the wrong key usage"
    meaning: >-
      The certificate lacks clientAuth or serverAuth, or this member sent none to another.
    remedy: >-
      Issue server and peer certificates with both serverAuth and clientAuth, and give every
      client a certificate.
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
    role: refusal
    origin: other
    writers: etcd
    title: "a client without a certificate was refused"
    meaning: >-
      A client connected without a certificate while --client-cert-auth or
      --peer-client-cert-auth is set. This member is healthy. The client is usually a scanner, a
      probe, or another member that has no certificate.
    remedy: >-
      If the client at the logged address needs access, give it a certificate signed by the etcd
      CA.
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
    role: tls
    origin: connection
    writers: etcd
    title: "one side uses HTTP and the other HTTPS"
    meaning: >-
      One side uses TLS and the other does not.
    remedy: >-
      Use the same URL scheme in the flags, the member list and the clients.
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
      - text: "malformed HTTP response"
        kind: os
        needs: ["x15"]
      - text: "tls: oversized record received"
        kind: os
      - text: "Client sent an HTTP request to an HTTPS server"
        kind: os

  - id: tls-version
    severity: error
    rank: 43
    role: tls
    origin: connection
    writers: etcd
    title: "the two sides have no TLS version or cipher suite in common"
    meaning: >-
      The handshake failed before any certificate was checked. Security scanners cause this too,
      when they try old protocols.
    remedy: >-
      If the other side is a member or a client that needs access, compare its settings with
      --cipher-suites, --tls-min-version and --tls-max-version.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Go crypto/tls"
    texts:
      - text: "tls: no cipher suite supported by both client and server"
        kind: os
      - text: "tls: client offered only unsupported versions"
        kind: os
      - text: "tls: protocol version not supported"
        kind: os

  - id: tls-file
    severity: fatal
    rank: 34
    role: node
    origin: node
    writers: etcd
    title: "a certificate or key file is unusable"
    meaning: >-
      A certificate or key file is missing, empty, not PEM, or the key belongs to another
      certificate.
    remedy: >-
      Check that the certificate and key files in the flags exist, are readable by etcd, and
      belong together.
    references:
      - "Go crypto/tls"
    # etcd never writes "Error: " before these. Such lines belong to client-tls-file.
    texts:
      - text: "tls: failed to find any PEM data in certificate input"
        kind: os
        except: ["Error: tls: "]
      - text: "tls: failed to find any PEM data in key input"
        kind: os
        except: ["Error: tls: "]
      - text: "x509: malformed certificate"
        kind: os
        fatal_only: true
      - text: "tls: private key does not match public key"
        kind: os
        except: ["Error: tls: "]
      - text: "tls: failed to parse private key"
        kind: os
        except: ["Error: tls: "]
      - text: "tls: private key type does not match public key"
        kind: os
        except: ["Error: tls: "]
      - text: "tls: found a certificate rather than a key"
        kind: os
        except: ["Error: tls: "]
      - text: "open {path:any}: no such file or directory"
        kind: os
        except: ["Error: open ", "/member/", ".wal", ".snap", "snap/db", "/proc/", "/sys/", "JWT", "verify flags", "verifying flags"]
      - text: "open {path:any}: permission denied"
        kind: os
        needs: [".pem: ", ".key: ", ".crt: "]
        except: ["Error: open ", "JWT"]
      - text: "read {path:any}: is a directory"
        kind: os
        fatal_only: true
        except: ["/member/", "JWT", "verifying flags"]
      - text: "KeyFile and CertFile are not presented"
        kind: any
      - text: "KeyFile and CertFile must both be present"
        kind: any
        except: ["Error: KeyFile"]
      - text: "failed to get peer self-signed certs"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "failed to get client self-signed certs"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true

  - id: flag-file
    severity: fatal
    rank: 19
    role: member
    origin: node
    writers: etcd
    title: "the configuration file or the log file cannot be opened"
    cause: "etcd cannot open {path}"
    meaning: >-
      etcd opens the files in --config-file and --log-outputs while it checks its flags, and exits
      if one of them is missing or not accessible. The data directory is not affected.
    remedy: >-
      Restore the file or its directory, or correct the path in --config-file or --log-outputs.
      Check that the user that runs etcd has access to it.
    references:
      - "etcd etcdmain/config.go"
    texts:
      - text: "open {path:word}: no such file or directory"
        kind: os
        needs: ["verify flags", "verifying flags"]
      - text: "open {path:word}: permission denied"
        kind: os
        needs: ["verify flags", "verifying flags"]
      - text: "failed to verify flags"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
        needs_error: true
        when_error: "open /"

  - id: jwt-key
    severity: fatal
    rank: 19
    role: member
    origin: node
    writers: any
    title: "the JWT signing key cannot be loaded"
    meaning: >-
      etcd cannot read or parse the key or the options given in --auth-token. The data directory
      is not affected.
    remedy: >-
      Check the priv-key and pub-key paths in --auth-token, and make the files readable by the
      user that runs etcd.
    references:
      - "etcd auth/jwt.go"
    texts:
      - text: "problem loading JWT options"
        kind: zap-msg
        in: "etcd 3.4.13 .. etcd 3.7.1"
      - text: "auth: invalid auth options"
        kind: any
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: net-refused
    severity: error
    rank: 54
    role: peer
    origin: other
    writers: etcd
    title: "a connection was refused"
    meaning: >-
      Nothing listens at the address: etcd is down there, or listens elsewhere.
    remedy: >-
      Check that etcd is running and listening at that address. If it has exited, diagnose its
      log.
    echo: true
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Rancher docs: troubleshooting etcd"
    texts:
      - text: "connect: connection refused"
        kind: os
        except: ["127.0.0.1:2379: connect", "[::1]:2379: connect", ":2381: connect", ":6443: connect", ":6444: connect", ":9345: connect"]
      - text: "getsockopt: connection refused"
        kind: os
        except: ["127.0.0.1:2379: getsockopt"]

  - id: net-timeout
    severity: error
    rank: 54
    role: peer
    origin: other
    writers: etcd
    title: "another host is unreachable or does not answer"
    meaning: >-
      Packets to another host are lost or filtered (firewall, security group, routing), or that
      host is down or too slow.
    remedy: >-
      Check that the other host is running, and that firewalls and routes allow ports 2379 and
      2380 in both directions.
    echo: true
    repeats_seconds: 30
    over_when: [ready, peer, leader]
    explained_by: [slow-fsync, learner-notready]
    references:
      - "Rancher docs: troubleshooting etcd"
      - "Go net"
    texts:
      - text: "i/o timeout"
        kind: os
        except: ["tcp 127.", "udp 127.", "tcp [::1]", "tcp localhost"]
      - text: "no route to host"
        kind: os
      - text: "network is unreachable"
        kind: os
        except: ["tcp [::1]"]
      - text: "connect: connection timed out"
        kind: os
        except: ["tcp 127.", "tcp [::1]"]

  - id: net-dns
    severity: error
    rank: 49
    role: network
    origin: connection
    writers: etcd
    title: "a host name does not resolve"
    cause: "the name {host} does not resolve"
    meaning: >-
      A name in a URL is unknown to the resolver, or the resolver does not answer.
    remedy: >-
      Fix the DNS record or the resolver, or use IP addresses in the URLs.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Go net"
    anywhere:
      - { text: "no such host" }
      - { text: "Temporary failure in name resolution" }
      - { text: "Name or service not known" }
      - { text: "server misbehaving" }
    texts:
      - text: "lookup {host:word} on {resolver:word}: no such host"
        kind: os
      - text: "no such host"
        kind: os
      - text: "lookup {host:word} on {resolver:word}: server misbehaving"
        kind: os
      - text: "lookup {host:word} on {resolver:word}: read udp "
        kind: os
      - text: "Temporary failure in name resolution"
        kind: os

  - id: net-proxy
    severity: error
    rank: 45
    role: network
    origin: connection
    writers: etcd
    title: "an HTTP proxy intercepts traffic between members"
    meaning: >-
      HTTP_PROXY or HTTPS_PROXY is set for the process, and NO_PROXY does not include the etcd
      members, so their connections go to the proxy.
    remedy: >-
      Add every member's address to NO_PROXY in the environment of the service that runs etcd,
      then restart one member at a time.
    repeats_seconds: 30
    over_when: [ready, peer]
    references:
      - "Go net/http: ProxyFromEnvironment"
    texts:
      - text: "failed to do connect handshake, response:"
        kind: os
      - text: "proxyconnect tcp:"
        kind: os
      # When a proxy refuses CONNECT, Go's error is only the text of the HTTP status.
      - text: "prober detected unhealthy status"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        needs: ["Forbidden", "Proxy Authentication Required"]
      - text: "failed to reach the peer URL"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        needs: ["Forbidden", "Proxy Authentication Required"]
      - text: "failed to get cluster response"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        needs: ["Forbidden", "Proxy Authentication Required"]
      - text: "peer became inactive (message send to peer failed)"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        needs: ["Forbidden", "Proxy Authentication Required"]

  - id: bind
    severity: fatal
    rank: 30
    role: node
    origin: node
    writers: etcd
    title: "a port is already in use"
    cause: "another process is already listening on {address}"
    meaning: >-
      Another process listens on 2379 or 2380: an old etcd container, or a second static pod.
    remedy: >-
      Find the process with `ss -ltnp`. Stop it unless it is the running etcd member.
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
      - text: "[ERROR Port-{port:int}]: Port "
        kind: plain
        needs: ["Port-2379", "Port-2380"]

  - id: bind-addr
    severity: fatal
    rank: 30
    role: node
    origin: node
    writers: etcd
    title: "the listen address does not belong to this host"
    cause: "this host has no address {address} to listen on"
    meaning: >-
      A listen URL has an address that this host does not have (it changed, or a virtual
      address is elsewhere), or a name.
    remedy: >-
      If the member has data, the node's address has probably changed: restore the old address. On
      a new member, set --listen-client-urls and --listen-peer-urls to IP addresses of this host.
    details: >-
      To keep a new address on a member with data, put it in the listen URLs, the advertised URLs
      and the certificates, and run `etcdctl member update`.
    rancher_remedy: >-
      If the node's address has changed, restore it. Otherwise set `node-ip` to an address of this
      host.
    rancher_details: >-
      To keep a new address, delete the node and join it again while the other servers have
      quorum.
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
    role: node
    origin: node
    writers: etcd
    title: "access to the data directory is denied"
    meaning: >-
      The owner, mode or SELinux label of the data directory denies access, for example after
      the data was moved as root.
    remedy: >-
      Make the user that runs etcd the owner of the data directory, with mode 0700. With SELinux,
      also restore its labels.
    details: >-
      `restorecon -R` does that. We have not run `restorecon`. A snap or a unit with a sandbox
      can also be denied a path that its user owns.
    references:
      - "etcd etcdserver/bootstrap.go"
    texts:
      - text: "permission denied"
        kind: os
        except: ["etcdserver: permission denied", "auth: permission denied", "JWT", ".pem: ", ".key: ", ".crt: ", "verify flags", "verifying flags"]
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
      - text: "cannot access member directory: {reason:any}"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.7.1"
        wrapper: true
      - text: "operation not permitted"
        kind: os
        needs: ["/member/", "/member:"]

  - id: confined
    severity: fatal
    rank: 31
    role: node
    origin: node
    writers: etcd
    title: "etcd runs in a snap, and may not use this path"
    meaning: >-
      A strictly confined snap can write only to its own directories below /var/snap, which snapd
      creates. The owner and mode of a path do not change that.
    remedy: >-
      Check that the data directory is below /var/snap/etcd/common, and that snapd starts etcd. If
      the member has data elsewhere, move it there first.
    references:
      - "snapcraft docs: data locations"
    texts:
      - text: "/var/snap/{rest:word}: permission denied"
        kind: os
        except: ["/member/"]

  - id: path-unusable
    severity: fatal
    rank: 33
    role: node
    origin: node
    writers: etcd
    title: "the operating system refuses an operation on one of etcd's paths"
    cause: "etcd cannot use {path}: {error}"
    meaning: >-
      Something else is in the place of one of etcd's files or directories, or its file system has
      reached a limit. This does not show that the data is damaged.
    remedy: >-
      Correct what the error says about this path. If a stray file or directory is in the way, move
      it out of the data directory, and keep everything else.
    references:
      - "errno(3)"
    texts:
      - { text: " {path:word}: {error=is a directory}", kind: os, detail: true, except: [".pem: ", ".key: ", ".crt: "] }
      - { text: " {path:word}: {error=not a directory}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=file exists}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=directory not empty}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=too many levels of symbolic links}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=file name too long}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=file too large}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=disk quota exceeded}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=device or resource busy}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=transport endpoint is not connected}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=stale file handle}", kind: os, detail: true, except: ["list data directory"] }
      - { text: " {path:word}: {error=stale NFS file handle}", kind: os, detail: true, except: ["list data directory"] }

  - id: data-dir-unusable
    severity: fatal
    rank: 33
    role: node
    origin: node
    writers: any
    title: "the data directory cannot be listed"
    meaning: >-
      etcd lists its data directory before it starts. This fails if its user may not read the
      path, the path is a file, or its mount is broken. etcd 3.3 and 3.4 do not say which.
    remedy: >-
      Check the owner and permissions of the data directory and its parents, and that --data-dir
      names a directory on a mounted volume.
    cause: "the data directory cannot be listed: {reason}"
    references:
      - "etcd etcdmain/etcd.go"
    texts:
      - text: "failed to list data directory"
        kind: zap-msg
        in: "etcd 3.5.0 .. etcd 3.6.14"
        wrapper: true
      - text: "error listing data dir: "
        kind: any
        in: "etcd 3.3.27 .. etcd 3.4.45"

  - id: env-unknown
    severity: info
    rank: 95
    role: harmless
    origin: other
    writers: any
    title: "an unknown ETCD_ variable is set"
    meaning: >-
      An environment variable begins with ETCD_ but matches no flag. Kubernetes sets such
      variables when a Service is named etcd.
    remedy: >-
      Remove or ignore the variable. If Kubernetes sets it, use enableServiceLinks: false.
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
    role: harmless
    origin: other
    writers: any
    title: "the data directory contains unexpected files"
    meaning: >-
      There are files in the data directory that etcd does not know, for example a backup.
    remedy: >-
      Move backups out of the data directory.
    persists: true
    references:
      - "etcd etcdmain/etcd.go"
    texts:
      - text: "found invalid file under data directory"
        kind: zap-msg
        except: [".kubectl-etcd-", "member.before-"]
        # RKE2 keeps these files there.
        except_values: [config, name]
        in: "etcd 3.4.13 .. etcd 3.7.1"

  - id: config-file
    severity: fatal
    rank: 18
    role: member
    origin: node
    writers: etcd
    title: "etcd cannot parse its configuration file"
    meaning: >-
      The file that --config-file names must be YAML, with a key for each flag.
    remedy: >-
      Correct the file that --config-file names, which must be YAML. A file of ETCD_NAME=VALUE lines
      belongs in the unit's EnvironmentFile instead.
    references:
      - "etcd embed/config.go"
    texts:
      - text: "error unmarshaling JSON: "
        kind: any
        needs: ["verify flags", "verifying flags"]
      - text: "error converting YAML to JSON: "
        kind: any
        needs: ["verify flags", "verifying flags"]

  - id: flags
    severity: fatal
    rank: 19
    role: member
    origin: node
    writers: any
    title: "the etcd flags are invalid"
    meaning: >-
      Flags contradict each other, are unknown, or belong to another version.
    remedy: >-
      Correct or remove the flag named in the message. `etcd --help` lists the flags that this
      version supports.
    references:
      - "etcd etcdmain/etcd.go"
      - "etcd pkg/flags/flag.go"
      - "etcd embed/config.go"
    texts:
      - text: "error verifying flags, {reason:any}"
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
      - text: "invalid value {value:quoted} for flag -"
        kind: plain
      - text: "invalid boolean value {value:quoted} for -"
        kind: plain
      - text: "flag needs an argument: -"
        kind: plain
      - text: "TLS key/cert (--cert-file, --key-file) must be provided"
        kind: any
        in: "etcd 3.4.23 .. etcd 3.5.30"
      - text: "unrecognized feature gate: {gate:word}"
        kind: plain
        except: ["flags-based config"]
        in: "etcd 3.6.14 .. etcd 3.7.1"
      - text: "cannot set feature gate {gate:word} to"
        kind: plain
        except: ["flags-based config"]
        in: "etcd 3.6.14 .. etcd 3.7.1"
      - text: "cannot bind both --listen-client-urls and --listen-client-http-urls"
        kind: any
        in: "etcd 3.6.14 .. etcd 3.7.1"

  - id: wrong-binary
    severity: fatal
    rank: 19
    role: member
    origin: node
    writers: any
    title: "this etcd cannot run on the architecture of the node"
    meaning: >-
      The binary or image was built for another processor, or etcd does not support this one. The
      data directory is not affected.
    remedy: >-
      Install etcd for the architecture that `uname -m` prints. If the message names
      ETCD_UNSUPPORTED_ARCH, set that variable or use a release that supports the architecture.
    references:
      - "etcd etcdmain/etcd.go"
    texts:
      - text: "etcd on unsupported platform without ETCD_UNSUPPORTED_ARCH"
        kind: plain
      - text: "Refusing to run etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is not set"
        kind: zap-msg
      - text: "exec format error"
        kind: plain

  - id: unit-exec
    severity: fatal
    rank: 19
    role: member
    origin: node
    writers: any
    title: "systemd cannot run the command of the unit"
    meaning: >-
      The unit failed before etcd started. Status 203 means that the binary cannot be executed, 200
      that the working directory cannot be used, and 217 that the user does not exist.
    remedy: >-
      Check ExecStart, WorkingDirectory and User in the unit. If the working directory held the
      member's data, check that its volume is mounted before you create it again.
    references:
      - "systemd.exec(5)"
    texts:
      - text: "code=exited, status=200/CHDIR"
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "code=exited, status=203/EXEC"
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "code=exited, status=217/USER"
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "and its exit status is 200."
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "and its exit status is 203."
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: "and its exit status is 217."
        kind: plain
        needs: ["etcd", "k3s", "rke2"]
      - text: " could not be executed and failed"
        kind: plain
        needs: ["/etcd ", "/k3s ", "/rke2 "]
