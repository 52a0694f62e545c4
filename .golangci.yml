# golangci-lint v2. Layers, lengths and bans are checked by internal/testkit/tidy, which
# runs with the tests and needs no tool.
version: "2"

run:
  timeout: 20m
  build-tags: [lifecycle]

linters:
  default: none
  enable:
    # correctness
    - bodyclose
    - containedctx
    - durationcheck
    - errcheck
    - errorlint
    - exhaustive
    - fatcontext
    - gosec
    - govet
    - ineffassign
    - makezero
    - nilerr
    - nilnesserr
    - noctx
    - staticcheck
    - unused
    - wastedassign
    # shape
    - depguard
    - forbidigo
    - funlen
    - gochecknoinits
    - godot
    - misspell
    - modernize
    - nolintlint
    - predeclared
    - revive
    - sloglint
    - unconvert
    - usestdlibvars
    # tests
    - tparallel
    - usetesting
  settings:
    depguard:
      rules:
        main:
          deny:
            - pkg: log$
              desc: logs go through log/slog
            - pkg: github.com/stretchr/testify
              desc: plain comparisons read as well and fail as clearly
            - pkg: math/rand$
              desc: use math/rand/v2 with a source of your own
    errcheck:
      exclude-functions:
        - fmt.Fprint # to a terminal or a client that may be gone
        - fmt.Fprintf
        - fmt.Fprintln
        - (*os.File).Close # of files that were only read
        - (io.ReadCloser).Close # of HTTP response bodies
    exhaustive:
      default-signifies-exhaustive: true
      ignore-types: ['/wire\.(ID|FrameType)$', '/kafkaclient\.Code$', '^net/http\.ConnState$'] # each switch handles only a few of the many values
      ignore-constants: ['\.timedLeaseOps$'] # a count, not a value
    forbidigo:
      forbid:
        - pattern: ^fmt\.Print.*$
          msg: only the command line prints
    funlen:
      lines: 80
      statements: -1
    gosec:
      excludes:
        - G103 # unsafe is used, with a comment, to align, map or share memory
        - G302 # the umask says who may read a file
        - G306 # the same
        - G401 # MD5 is how RabbitMQ hashes old passwords and names bindings
        - G501 # the same
        - G404 # math/rand spreads load and names topics; secrets come from crypto/rand
        - G115 # conversions between the integers of a wire format are checked by its limits
        - G304 # paths come from the operator
    govet:
      enable-all: true
      disable:
        - fieldalignment
        - shadow # shadowing err is idiomatic
    misspell:
      ignore-rules: [mosquitto]
    nolintlint:
      require-explanation: true
      require-specific: true
    predeclared:
      ignore: [max, min, any] # they read well as names of limits and answers
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-declaration
    staticcheck:
      checks: ["all", "-QF1001", "-QF1008"] # De Morgan and selectors are a matter of taste
  exclusions:
    rules:
      - path: _test\.go|^test/|^bench/
        linters: [gosec, errcheck, noctx, containedctx, exhaustive]
      - path: internal/cli/|cmd/|test/suites/|test/released/
        linters: [forbidigo]
      - path: _test\.go|internal/testkit/sim/
        linters: [revive]
        text: unused-parameter
      - path: internal/testkit/sim/|internal/testkit/crashfs/|internal/testkit/script/|internal/testkit/compat/
        linters: [exhaustive, gosec] # they only run in tests
      - path: internal/web/rabbitapi/|internal/bridge/shovel/
        text: error strings should not # RabbitMQ's words are kept as they are
        linters: [revive, staticcheck]
      - path: internal/testkit/affected/
        text: G(204|702) # running git, go and make is its purpose
        linters: [gosec]
      - path: internal/testkit/tidy/
        linters: [noctx]

formatters:
  enable:
    - gofumpt
    - gci
  settings:
    gci:
      sections:
        - standard
        - default
        - prefix(github.com/polylog-mq/polylog)
