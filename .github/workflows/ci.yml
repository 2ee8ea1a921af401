name: ci
on:
  push: {branches: [main], tags: ['v*']}
  pull_request:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@v4
      with: {fetch-depth: 0, persist-credentials: false} # MinVer needs the tags
    - uses: actions/setup-dotnet@v4
      with: {dotnet-version: 11.0.100} # the SDK of the lock files; see Directory.Build.targets
    - name: Check the lock files
      run: dotnet restore Kapell.slnx -p:Configuration=Release --locked-mode
    # As root, ./test installs what it needs and runs real containers. Its lab tests run the program as nobody, who must reach the checkout.
    - name: Test
      run: |
        chmod o+x "$HOME"
        echo "needs upstream's | this runner has no micromamba" >>tests/skips.txt
        sudo env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" TEST_SKIPS=listed ./test
    - name: The first steps, with real containers
      run: |
        sudo env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" ./kapell images build --dir /var/lib/kapell/images
        sudo env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" TEST_SKIPS=listed ./test Kapell.System.Tests FirstStepsTests UpTests
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v4
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: actions/setup-dotnet@v4
      with: {dotnet-version: 11.0.100}
    - if: github.ref_type != 'tag'
      run: ./package
    - name: Build the release
      if: github.ref_type == 'tag'
      run: |
        sudo apt-get update && sudo apt-get install -y gcc-aarch64-linux-gnu libc6-dev-arm64-cross
        sudo env "PATH=$PATH" "DOTNET_ROOT=$DOTNET_ROOT" ./package release
    - uses: actions/upload-artifact@v4
      with: {name: packages, path: artifacts/packages, if-no-files-found: error}
