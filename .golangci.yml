# The linters that find faults, and those that keep the code one hand. `make lint` runs the version pinned in
# tools/go.mod.
version: "2"

run:
  timeout: 30m # in .ci/run it shares two cores with the tests
  build-tags: [browser]

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - errname
    - errorlint
    - gocritic
    - gosec
    - govet
    - ineffassign
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - rowserrcheck
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        # Output to a terminal or pipe: there is nobody left to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    gocritic:
      disable-all: true
      enabled-checks:
        - builtinShadow
        - initClause # no work in the head of an if
    gosec:
      excludes:
        - G101 # it takes texts about tokens for tokens
        - G104 # errcheck says it better
        - G115 # lengths and counters are bounded by the formats; their tests hold the bounds
        - G204 # triggers run the commands that the operator wrote
        - G301 # mirrors and data directories choose their modes on purpose
        - G302
        - G304 # the paths are the operator's own; mirrors go through os.Root
        - G703 # the same, followed through calls
        - G306
        - G602 # it does not see bounds that the line before checks
        - G404 # jitter needs no secrets; salts and keys come from crypto/rand
    govet:
      enable-all: true
      disable:
        - fieldalignment
        - shadow
    nolintlint:
      allow-unused: true # plain staticcheck and errcheck, which editors run, may need them
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: error-return
        - name: errorf
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
    staticcheck:
      checks:
        - all
        - -QF* # quick fixes are a matter of taste
        - -ST1000 # revive asks for package comments
        - -ST1020 # and for the form of exported comments
        - -ST1021
        - -ST1022
  exclusions:
    generated: strict
    rules:
      - path: _test\.go
        linters: [gocritic, gosec, errorlint, bodyclose, usestdlibvars]
      - path: _test\.go
        linters: [errcheck]
        text: (Close|return value is not checked) # nor what a channel says at the end

formatters:
  enable: [gofmt]
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
