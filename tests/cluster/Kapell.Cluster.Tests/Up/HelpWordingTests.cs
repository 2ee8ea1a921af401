using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Our flags have the originals' names, but their descriptions are our own.</summary>
public sealed class HelpWordingTests
{
    private const int RunWords = 8;

    [Theory]
    [InlineData("etcd", "etcd")]
    [InlineData("etcd gateway start", "etcd gateway start")]
    [InlineData("etcd grpc-proxy start", "etcd grpc-proxy start")]
    [InlineData("etcdctl snapshot restore", "etcdutl snapshot restore")]
    [InlineData("consul agent", "consul agent")]
    [InlineData("kube-apiserver", "apiserver")]
    [InlineData("kube-controller-manager", "controller-manager")]
    [InlineData("kube-scheduler", "scheduler")]
    [InlineData("kube-proxy", "proxy")]
    [InlineData("kubelet", "kubelet")]
    public async Task No_run_of_eight_words_comes_from_the_help_of_the_original(string original, string command)
    {
        string[] words = original.Split(' ');
        string theirs = await HelpAsync(Programs.Upstream(words[0]), words[1..]);
        string ours = await HelpAsync(Programs.Kapell, command.Split(' '));

        // The originals wrap their descriptions. Each of ours is one line, so no run includes the flag's name.
        string[] copied = [.. ours.Split('\n').SelectMany(Runs).Intersect(Runs(theirs), StringComparer.OrdinalIgnoreCase)];

        Assert.True(copied.Length == 0, $"kapell {command} --help repeats {original}:\n{string.Join('\n', copied)}");
    }

    private static async Task<string> HelpAsync(string program, string[] command)
    {
        TestProcess.Outcome outcome = await TestProcess.CaptureAsync(program, [.. command, "--help"]);
        string help = outcome.Output + outcome.Errors;
        Assert.True(outcome.ExitCode == 0 && Runs(help).Any(), $"{program} printed no help: {help}");
        return help;
    }

    private static IEnumerable<string> Runs(string text)
    {
        string[] words = [.. text.Split().Select(static w => w.Trim('.', ',', ':', ';', '(', ')')).Where(static w => w.Length > 0)];
        for (int start = 0; start + RunWords <= words.Length; start++)
        {
            yield return string.Join(' ', words, start, RunWords);
        }
    }
}
