# The contents of the package, for nfpm. Paths are relative to .ci/release, which builds it.
name: gossip
version: ${VERSION}
section: net
maintainer: Gossip maintainers <maintainers@users.noreply.gossip.example>
homepage: https://github.com/gossip/gossip
license: Apache-2.0
description: |
  Service discovery without servers
  The agent finds the other hosts of its cluster, detects failed ones, checks the health of services,
  answers DNS queries for them, and runs scripts on events. It is compatible with Serf.
scripts:
  postinstall: ../../agent/packaging/gossip.postinst
  preremove: ../../agent/packaging/gossip.prerm
  postremove: ../../agent/packaging/gossip.postrm
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]
contents:
  - {src: "${PROGRAMS}/gossip", dst: /usr/bin/gossip, expand: true}
  - {src: ../../agent/packaging/gossip.service, dst: /usr/lib/systemd/system/gossip.service}
  - {src: ../../agent/packaging/gossip-pre-stop.service, dst: /usr/lib/systemd/system/gossip-pre-stop.service}
  - {src: ../../agent/packaging/gossip-pre-stop.generator, dst: /usr/lib/systemd/system-generators/gossip-pre-stop}
  - {src: ../../agent/packaging/gossip-containers.service, dst: /usr/lib/systemd/system/gossip-containers.service}
  - {src: ../../agent/packaging/gossip-names.service, dst: /usr/lib/systemd/system/gossip-names.service}
  - {src: ../../agent/packaging/gossip-dns-follow.service, dst: /usr/lib/systemd/system/gossip-dns-follow.service}
  - {src: ../../agent/packaging/gossip-names.conf, dst: /usr/lib/systemd/system/docker.service.d/gossip-names.conf}
  - {src: ../../agent/packaging/gossip-names.sh, dst: /usr/libexec/gossip/names}
  - {src: ../../agent/packaging/handlers.conf, dst: /usr/share/gossip/handlers.conf}
  - {dst: /etc/gossip/agent.d, type: dir}
  - {src: ../../agent/packaging/agent.hcl, dst: /etc/gossip/agent.d/agent.hcl, type: config|noreplace}
  - {src: "${TEXTS}/gossip.1", dst: /usr/share/man/man1/gossip.1, expand: true}
  - {src: "${TEXTS}/gossip.bash", dst: /usr/share/bash-completion/completions/gossip, expand: true}
  - {src: "${TEXTS}/gossip.fish", dst: /usr/share/fish/vendor_completions.d/gossip.fish, expand: true}
  # manual.go adds the manual.
  - {src: ../../LICENSE, dst: /usr/share/doc/gossip/copyright}
  - {src: "${TEXTS}/THIRD-PARTY-LICENSES", dst: /usr/share/doc/gossip/THIRD-PARTY-LICENSES, expand: true}
