# Runs the container guides on the runner's Docker engine and on kind. Start it before a release.
name: containers
on:
  workflow_dispatch:
    inputs:
      previous:
        description: The commit of the previous release
        required: true
permissions:
  contents: read
jobs:
  containers:
    strategy:
      fail-fast: false
      matrix:
        ip-family: [ipv4, ipv6]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          ref: ${{ inputs.previous }}
          path: previous
      - run: mv previous "$RUNNER_TEMP"
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - uses: azure/setup-helm@1a275c3b69536ee54be43f2070a358922e12c8d4 # v4.3.1
        with:
          version: v4.0.0
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with:
          go-version: "1.27"
          cache: false
      - run: npm ci
      - name: Build the images
        run: |
          docker build --file .deploy/Dockerfile --tag quorlet:current .
          cd "$RUNNER_TEMP/previous"
          docker build --file .deploy/Dockerfile --tag quorlet:previous .
      - name: Describe the cluster
        run: |
          cat > "$RUNNER_TEMP/kind.yaml" <<END
          kind: Cluster
          apiVersion: kind.x-k8s.io/v1alpha4
          networking: { ipFamily: ${{ matrix.ip-family }} }
          nodes: [{ role: control-plane }, { role: worker }, { role: worker }, { role: worker }]
          END
      - uses: helm/kind-action@ef37e7f390d99f746eb8b610417061a60e82a6cc # v1.14.0
        with:
          cluster_name: quorlet
          config: ${{ runner.temp }}/kind.yaml
      - run: kind load docker-image --name quorlet quorlet:current quorlet:previous
      # A paused node keeps its address, which a stopped one may lose.
      - run: |
          # shellcheck disable=SC2016
          npm run test:containers -- --image quorlet:current \
            --docker-host unix:///var/run/docker.sock --kube-context kind-quorlet \
            --previous-image quorlet:previous --previous-chart "$RUNNER_TEMP/previous/.deploy/helm/quorlet" \
            --stop-node 'docker pause "$1"' --start-node 'docker unpause "$1"'
