name: ci
on:
  push: {branches: [main], tags: ['v*']}
  pull_request:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v4
      with: {fetch-depth: 0, persist-credentials: false} # MinVer needs the tags
    - uses: actions/setup-dotnet@v4
      with: {dotnet-version: 10.0.401} # the SDK of the lock files; see Directory.Build.targets
    - name: Check the lock files
      run: dotnet restore Kapell.slnx -p:Configuration=Release --locked-mode
    # As root, ./test installs what it needs and runs real containers. Its lab tests run the program as nobody, who must reach the checkout.
    - name: Test
      run: |
        chmod o+x "$HOME"
        echo "needs upstream's | this runner has no micromamba" >>tests/skips.txt
        sudo env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" TEST_SKIPS=listed ./test
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v4
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: actions/setup-dotnet@v4
      with: {dotnet-version: 10.0.401}
    - run: ./package
    - uses: actions/upload-artifact@v4
      with: {name: packages, path: artifacts/packages, if-no-files-found: error}
