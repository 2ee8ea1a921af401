using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>The former release, and the archives in <c>Former</c> with files that an earlier one wrote.</summary>
internal static class FormerRelease
{
    private const int LacksCommit = 3; // an exit code of eng/former-release

    private static readonly Lazy<Task<TestProcess.Outcome>> Build = new(static () =>
        TestProcess.CaptureAsync(Checkout.PathOf("eng/former-release"), [], RunLimit.Shorten(Script.DefaultLimit)));

    /// <summary>The program of the former release, if <c>KAPELL_FORMER</c> names it.</summary>
    public static string? Program { get; } = Environment.GetEnvironmentVariable("KAPELL_FORMER");

    /// <summary>Returns <see cref="Program"/>, or else the one that <c>eng/former-release</c> builds from the git history.</summary>
    /// <param name="asOneFile">True gives the form that <c>kapell upgrade</c> takes. It unpacks itself into the user's home.</param>
    public static async Task<string> ProgramAsync(bool asOneFile = false)
    {
        if (Program is not null)
        {
            return Program;
        }

        TestProcess.Outcome built = await Build.Value;
        Assert.SkipWhen(built.ExitCode == LacksCommit, built.Errors.Trim());
        Assert.True(built.ExitCode == 0, $"{built}");
        return Path.Combine(built.Output.Trim(), asOneFile ? "kapell" : "files/kapell");
    }

    /// <summary>Unpacks an archive into the folder. A missing archive is first written with <see cref="Program"/>.</summary>
    /// <param name="write">Fills the folder by running the program that it is given.</param>
    public static async Task UnpackAsync(string name, TestFolder folder, Func<string, Task> write)
    {
        string archive = Checkout.PathOf($"tests/cluster/Kapell.System.Tests/Former/{name}.tar.gz");
        if (!File.Exists(archive))
        {
            Assert.True(Program is not null, $"{archive} is missing; to write it, set KAPELL_FORMER to the former release's program");
            await write(Program);

            // A cluster's certificates would expire, and kapell up makes new ones. A store's reserve holds only zeros.
            string[] omitted = ["*.crt", "*.key", "*.pub", "*kubeconfig", "recovery-phrase", "reserve", "./cache*", "./data/log"];
            await TestProcess.RunAsync("tar", ["-czSf", archive, "-C", folder.Path, .. omitted.Select(static o => $"--exclude={o}"), "."]);
            Assert.Skip($"wrote {archive}; run the test again");
        }

        await TestProcess.RunAsync("tar", "-xzpf", archive, "--no-same-owner", "-C", folder.Path);
    }
}
