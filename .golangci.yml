# make lint runs these on the code that is new or changed since the last release.
version: "2"

run:
  allow-parallel-runners: true

linters:
  default: none
  enable: [errcheck, gocritic, govet, ineffassign, lll, staticcheck, unused]
  settings:
    gocritic:
      disable-all: true
      enabled-checks: [ruleguard]
      settings:
        ruleguard:
          failOn: all
          rules: ${base-path}/test/rules/rules.go
    lll:
      line-length: 120
      tab-width: 4
    staticcheck:
      # The default of staticcheck itself, which make check runs. The QF checks are refactorings for editors.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    rules:
      - linters: [lll]
        source: '^\s*//'

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
