# What the linter looks for, chosen for faults that matter here: lost errors, leaked goroutines and
# connections, undocumented exports, and code that has a simpler form. The linter itself is pinned in
# .ci/tools/go.mod and run by .ci/lint, module by module.
version: "2"

run:
  timeout: 10m
  build-tags: [long]

linters:
  default: none
  enable:
    - bodyclose # an HTTP answer's body left open holds its connection
    - copyloopvar
    - durationcheck # a duration multiplied by a duration
    - errcheck # an error nobody looked at
    - errname # ErrX for values, XError for types
    - errorlint # errors compared or type-asserted where they may be wrapped
    - gocheckcompilerdirectives # "// go:build", which does nothing
    - govet
    - ineffassign
    - makezero
    - misspell
    - nilerr # an error found and nil returned
    - nolintlint # an exception names its linter and its reason
    - predeclared # a variable called len, max or new
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        # Printing for people. Where it matters the writer is flushed or closed, and that is checked.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # A connection or listener that is being given up has nothing more to say.
        - (net.Conn).Close
        - (net.Listener).Close
        - (net.PacketConn).Close
        - (*net.UDPConn).Close
        - (io.ReadCloser).Close
    govet:
      enable-all: true
      disable:
        - fieldalignment # fields stand in the order in which they are best read
        - shadow # err in an inner scope is plain Go
    nolintlint:
      require-explanation: true
      require-specific: true
    predeclared:
      ignore: [real, imag, complex, print, println] # nobody misses these
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: errorf
        - name: exported # every exported thing is documented, in the form godoc expects
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments # every package says its job and its place
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
    staticcheck:
      checks:
        - all
        # Revive's `exported` and `package-comments` say these better.
        - -ST1000
        - -ST1020
        - -ST1021
        - -ST1022
        # Matters of taste: protocol names keep their spelling, and quick fixes are offers, not faults.
        - -ST1003
        - -QF*
  exclusions:
    generated: strict
    rules:
      # On the way out of a function that already has its result, closing what was only read.
      - linters: [errcheck]
        source: '^\s*defer .*\.Close\(\)'
      # Tests close and clean up at the end of a process that goes away with them.
      - linters: [errcheck]
        path: _test\.go
        text: '(Close|Shutdown|Remove|RemoveAll|Kill|Setenv)'
      - linters: [bodyclose]
        path: _test\.go
      # A test's message about what it saw, where the error may well be nil.
      - linters: [errorlint]
        path: _test\.go
        text: non-wrapping format verb
# Everything found is shown, not the first few of a kind.
issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gofmt
