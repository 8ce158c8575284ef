name: One stage of .ci/run

on:
  workflow_call:
    inputs:
      stage:
        type: string
        required: true
      parts:
        description: The parts of the long tier
        type: string
        default: ""
      timeout-minutes:
        type: number
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build the released commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27" # as GO_VERSION in ci.yml
          check-latest: true
          cache: false # root has its own caches
      - name: Allow user namespaces, which the quick tier uses without root
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run .ci/run as root
        env:
          STAGE: ${{ inputs.stage }}
          PARTS: ${{ inputs.parts }}
        # Git refuses to work in a clone that another user owns, so root works in a copy. The tests
        # use Chrome because Ubuntu's chromium package is a snap, which cannot read their files.
        run: |
          sudo cp -R "$GITHUB_WORKSPACE" /srv/rc
          sudo -H env PATH="$PATH" CHROMIUM=google-chrome bash /srv/rc/.ci/run "$STAGE" "$PARTS"
