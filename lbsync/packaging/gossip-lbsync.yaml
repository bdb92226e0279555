# The contents of the package, for nfpm. Paths are relative to .ci/release, which builds it.
name: gossip-lbsync
version: ${VERSION}
section: net
maintainer: Gossip maintainers <maintainers@users.noreply.gossip.example>
homepage: https://github.com/gossip/gossip
license: Apache-2.0
description: |
  Updates load balancers when members of a gossip cluster change
  It adds servers to HAProxy, nginx, twemproxy and other programs, and removes them.
scripts:
  postinstall: ../../lbsync/packaging/gossip-lbsync.postinst
  preremove: ../../lbsync/packaging/gossip-lbsync.prerm
  postremove: ../../lbsync/packaging/gossip-lbsync.postrm
recommends: [gossip]
contents:
  - {src: "${PROGRAMS}/gossip-lbsync", dst: /usr/bin/gossip-lbsync, expand: true}
  - {src: ../../lbsync/packaging/gossip-lbsync.service, dst: /usr/lib/systemd/system/gossip-lbsync.service}
  - {src: "${TEXTS}/gossip-lbsync.1", dst: /usr/share/man/man1/gossip-lbsync.1, expand: true}
  - {src: "${TEXTS}/gossip-lbsync.bash", dst: /usr/share/bash-completion/completions/gossip-lbsync, expand: true}
  - {src: "${TEXTS}/gossip-lbsync.fish", dst: /usr/share/fish/vendor_completions.d/gossip-lbsync.fish, expand: true}
  - {src: ../../lbsync/samples/*, dst: /usr/share/doc/gossip-lbsync/examples/}
  - {src: ../../examples/configuration/lbsync.hcl, dst: /usr/share/doc/gossip-lbsync/examples/configuration/}
  - {src: ../../examples/configuration/haproxy.cfg.tmpl, dst: /usr/share/doc/gossip-lbsync/examples/configuration/}
  - {src: ../../examples/configuration/verify, dst: /usr/share/doc/gossip-lbsync/examples/configuration/}
  - {src: ../../LICENSE, dst: /usr/share/doc/gossip-lbsync/copyright}
  - {src: "${TEXTS}/THIRD-PARTY-LICENSES", dst: /usr/share/doc/gossip-lbsync/THIRD-PARTY-LICENSES, expand: true}
