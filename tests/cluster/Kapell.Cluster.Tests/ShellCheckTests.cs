using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests;

/// <summary>The check functions of the system tests' scripts, with a stub for kubectl.</summary>
public sealed class ShellCheckTests
{
    private const string Missing = "Error from server (NotFound): pods \"a\" not found";

    [Theory]
    [InlineData("want name nginx kubectl", "nginx", 0, true)]
    [InlineData("want name nginx kubectl", "cannot open /etc/nginx", 1, false)]
    [InlineData("want name nginx kubectl", "", 0, false)]
    [InlineData("soon name $once nginx kubectl", "nginx", 0, true)]
    [InlineData("soon name $once nginx kubectl", "cannot open /etc/nginx", 1, false)]
    [InlineData("want name denied exits 1 kubectl", "denied", 1, true)]
    [InlineData("want name denied exits 1 kubectl", "denied", 0, false)]
    [InlineData("want name denied exits 1 kubectl", "no connection", 1, false)]
    [InlineData("want name denied exits '0|1' kubectl", "denied", 11, false)]
    [InlineData("want name denied fails kubectl", "denied", 2, true)]
    [InlineData("want name denied fails kubectl", "denied", 0, false)]
    [InlineData("want name denied fails kubectl", "denied", 134, false)]
    [InlineData("check name output_lacks BackOff kubectl", "Started", 0, true)]
    [InlineData("check name output_lacks BackOff kubectl", "BackOff", 0, false)]
    [InlineData("check name output_lacks BackOff kubectl", "no connection", 1, false)]
    [InlineData("check name output_lacks BackOff kubectl", "", 0, false)]
    [InlineData("check name not_found pod a", Missing, 1, true)]
    [InlineData("check name not_found pod a", "no connection", 1, false)]
    [InlineData("check name prints one kubectl", "one", 0, true)]
    [InlineData("check name prints '' kubectl", "", 1, false)]
    public async Task A_check_needs_the_expected_output_and_exit_code(string check, string output, int exitCode, bool passes)
    {
        // With -30 seconds, the deadline of `soon` has passed after the first attempt.
        string script = $$"""
            set -uo pipefail
            . "$1/checks.sh"; . "$1/pod-specs.d/lib"
            once=-30 stub_output=$2
            kubectl() { echo "$stub_output"; return {{exitCode}}; }
            {{check}}
            """;
        string verdict = await TestProcess.RunAsync("bash", "-c", script, "test", Checkout.PathOf("tests/system"), output);
        Assert.StartsWith(passes ? "ok 1 name" : "not ok 1 name", verdict, StringComparison.Ordinal);
    }
}
