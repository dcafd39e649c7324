# Template of krew's manifest: `cargo xtask dist` fills in version, archives and checksums.
# krew installs only kubectl plugins, so the command is `kubectl docker-inspect-run`.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: docker-inspect-run
spec:
  version: {{version}}
{{homepage}}
  shortDescription: Print the docker run command of a container
  description: |
    Prints the `docker run` command for a container of a Docker or podman
    engine, and warns about settings that a command cannot express. It can also
    edit the command and re-create the container, keeping the old one.
  caveats: |
    Completion (kubectl 1.26 or newer):
      kubectl docker-inspect-run completion install
    Access: a Docker engine (DOCKER_HOST, a docker context or --host). No API
    server is needed. To add it as a docker subcommand:
      kubectl docker-inspect-run install-plugin
  platforms:
{{platforms}}
