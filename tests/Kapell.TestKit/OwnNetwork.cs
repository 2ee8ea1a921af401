using Xunit;

namespace Kapell.TestKit;

/// <summary>Runs a test in a network namespace, where every listener is the test's own and no packet leaves the machine.</summary>
public static class OwnNetwork
{
    private const string Marker = "KAPELL_TEST_ISOLATED";

    /// <summary>Starts the current test method again in such a namespace, and there runs its body.</summary>
    public static async Task RunAsync(Func<Task> body)
    {
        if (Environment.GetEnvironmentVariable(Marker) is not null)
        {
            await body();
            return;
        }

        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        Programs.Require("ip", "unshare");
        string program = Path.Combine(AppContext.BaseDirectory, AppDomain.CurrentDomain.FriendlyName);
        string method = $"{TestContext.Current.TestClass!.TestClassName}.{TestContext.Current.TestMethod!.MethodName}";

        // The process is too short-lived to gain from recompiling its hot methods.
        string output = await TestProcess.RunAsync(5 * Wait.Deadline, Checkout.PathOf("tests/system/isolated"),
            "env", Marker + "=1", "DOTNET_TC_CallCounting=0", program, "-noColor", "-showLiveOutput", "-method", method);
        TestContext.Current.TestOutputHelper?.WriteLine(string.Join('\n', output.Split('\n').SelectMany(l => l.Split("[OUTPUT] ")[1..])));
        Assert.Contains("Total: 1, Errors: 0, Failed: 0, Skipped: 0", output, StringComparison.Ordinal);
    }
}
