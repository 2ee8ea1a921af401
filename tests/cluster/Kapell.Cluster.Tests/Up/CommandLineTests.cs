using Kapell.Cli;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class CommandLineTests
{
    /// <param name="expected">The hint with the flags -F, -C and -K that it must get.</param>
    [Theory]
    [InlineData("kapell down -F and kapell up -F start it; kapell backup phrase -F")]
    [InlineData("kapell cluster kubeconfig -C a >a.yaml; kubectl --kubeconfig a.yaml get nodes")]
    [InlineData("kapell down there; kubectl -K delete node a")]
    [InlineData("kapell recover on two; then kapell up -F here; kubectl get pods in the old cluster")]
    [InlineData("if kapell status there shows a majority, then here: kapell down -F; then kapell invite, on another server")]
    [InlineData("kapell why -C pod/a --namespace b")]
    [InlineData("kapell up --name dev; kapell status --help; kapell list; no kapell runs, and kubectl is missing")]
    public void A_hint_addresses_the_chosen_cluster(string expected) => Assert.Equal(
        expected, new ClusterHints("-F", "-C", "-K").AddTo(expected.Replace(" -F", "").Replace(" -C", "").Replace(" -K", "")));

    [Fact]
    public void Progress_breaks_a_silence_but_not_a_question()
    {
        FakeTimeProvider time = new();
        using StringWriter errors = new();
        using Progress progress = new(errors, time) { Reason = "no node" };
        progress.Start();
        progress.Wrote(endsLine: false);
        time.Advance(TimeSpan.FromSeconds(20));
        progress.Wrote(endsLine: true);
        time.Advance(TimeSpan.FromSeconds(3));
        Assert.Empty(errors.ToString());

        time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal("still working after 24 s: no node", errors.ToString().Trim());
    }

    [Theory]
    [InlineData("cluster", "delete", "--purge", "--nodes")]
    [InlineData("backup", "save", "--backup-volumes", "--lock-days")]
    public async Task A_subcommand_shows_only_its_own_flags(string command, string verb, string own, string foreign)
    {
        using StringWriter help = new();
        Assert.Equal(0, await Program.RunAsync("help", [command, verb], help, help));
        Assert.Matches($"(?s)--name .*{own}", help.ToString());
        Assert.DoesNotMatch(foreign, help.ToString());
    }

    [Fact]
    public void The_first_screen_of_the_help_fits_a_terminal() => Assert.InRange(HelpText.FirstScreen.Split('\n').Length, 10, 24);

    /// <summary>Earlier releases know a worker by its missing ports, and a traffic keeper looks only for its field's name.</summary>
    [Fact]
    public void A_ready_file_leaves_out_the_fields_whose_presence_counts()
    {
        using TestFolder folder = new();
        string file = folder.PathOf("ready.json");
        new ReadyState { Server = "https://a" }.Write(file);
        Assert.DoesNotMatch("etcdPort|" + TrafficProcesses.ReadyField, File.ReadAllText(file));
        new ReadyState { Traffic = true }.Write(file);
        Assert.Matches($"\"offline\":false.*\"{TrafficProcesses.ReadyField}\":", File.ReadAllText(file));
    }
}
