using System.Diagnostics;
using System.Text.Json.Nodes;
using Kapell.Node.Images;
using Xunit;

namespace Kapell.Kube.Tests.Images;

public sealed class ImageStartTests
{
    /// <summary>Tests what runs when a pod sets no command: the pod's args, or else the image's own.</summary>
    [Theory]
    [InlineData("", "echo run", "", "run")]
    [InlineData("", "echo run", "-n x", "x")] // an option is passed to the image's command
    [InlineData("", "", "-n x", "x")] // without a command, to the package's program
    [InlineData("", "echo run", "printf y", "y")]
    [InlineData("echo a", "b", "", "a b")]
    [InlineData("echo a", "b", "c", "a c")]
    public void Arguments_of_a_pod_reach_the_program(string entrypoint, string command, string args, string printed)
    {
        JsonObject config = [];
        ImageStart.Set(config, entrypoint, command, "echo");
        IEnumerable<string> own = args.Length > 0 ? args.Split(' ') : Words(config["Cmd"]);
        string[] all = [.. Words(config["Entrypoint"]), .. own];
        using Process process = Process.Start(new ProcessStartInfo(all[0], all[1..]) { RedirectStandardOutput = true })!;
        Assert.Equal(printed, process.StandardOutput.ReadToEnd().Trim());
    }

    [Theory]
    [InlineData("redis-server", "/usr/bin/redis-server /usr/bin/redis-check-rdb", "redis-server")]
    [InlineData("nginx-light", "/usr/sbin/nginx /etc/nginx", "nginx")]
    [InlineData("coreutils", "/bin/ls /bin/cp", null)]
    public void The_program_of_a_package_is_found(string package, string files, string? program) =>
    Assert.Equal(program, ImageStart.ProgramOf(package, files.Split(' ')));

    private static IEnumerable<string> Words(JsonNode? list) => (list as JsonArray ?? []).Select(static w => (string)w!);
}
