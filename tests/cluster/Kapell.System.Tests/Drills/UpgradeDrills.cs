using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Drills;

/// <summary><c>kapell upgrade</c> of all machines.</summary>
internal static class UpgradeDrills
{
    /// <remarks><c>KAPELL_PROGRAM=OLDER KAPELL_NEXT=NEWER</c> tests two releases.</remarks>
    public static async Task UpgradeAsync(this DrillCluster cluster, string server)
    {
        RequireNativeProgram();
        Shell machine = cluster.On(server);
        await cluster.Lab.InstallAsync(Environment.GetEnvironmentVariable("KAPELL_NEXT") ?? Programs.Kapell, server, "/tmp/next");
        await machine.RunAsync($"echo {server} >>/tmp/next"); // so that each drill installs a different file
        await machine.RunAsync("kapell upgrade /tmp/next");
        await cluster.AssertRecoveredAsync(Quorum.Kept);
        await machine.RunAsync("cmp /tmp/next \"$(command -v kapell)\"");
    }

    public static async Task UpgradeToBrokenProgramAsync(this DrillCluster cluster, string server)
    {
        const string Broken = """
            #!/bin/sh
            [ "$1" = version ] && echo kapell 9.9
            """;
        RequireNativeProgram();
        await cluster.On(server).RunAsync("echo \"$1\" >/tmp/broken && chmod 755 /tmp/broken", Broken);
        await cluster.On(server).RefusesAsync("went back to its former program", "kapell upgrade /tmp/broken");
        await cluster.AssertRecoveredAsync(Quorum.Kept);
    }

    private static void RequireNativeProgram() =>
        Assert.SkipWhen(File.Exists(Programs.Kapell + ".dll"), "needs the native program: set KAPELL_PROGRAM to the result of ./native");
}
