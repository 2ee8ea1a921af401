using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Tidy;

/// <summary>Keeps the decisions of a start in its plan, and the learner's projects out of the main job.</summary>
public sealed class StartTests
{
    [Fact]
    public void The_plan_and_the_processes_that_follow_it_probe_no_mode()
    {
        const string Probe = @"(?<!facts|plan)\.IsInNode|\.(IsIsolated|IsRoot|IsEntered|IsPrivilegedProcess)\b|NodeChoice\.Has"
            + "|GetEnvironmentVariable";
        string[] files =
        [
            "StartPlan.cs", "UpCommand.cs", "NamedUp.cs", "Detached.cs", "IsolatedUp.cs", "MachineNode.cs", "ProgramExchange.cs",
            "NamedStart.cs", "WorkerStart.cs",
        ];
        Assert.All(files, static name => Assert.DoesNotMatch(Probe, File.ReadAllText(Repository.Files(name, "src").Single())));
    }

    /// <summary>Most of these files also serve commands without a plan, such as <c>down</c>. The list only shrinks.</summary>
    [Fact]
    public void No_further_file_asks_a_folder_or_the_process_for_its_mode()
    {
        const string Probe = @"(?<!facts|plan)\.IsInNode|\.(IsIsolated|IsRoot|IsEntered)\b|NodeChoice\.Has";
        const string Asking = """
            BackupCommand ClusterCatalog ClusterCommands ClusterFlags ClusterHost ClusterImages ClusterSummary ConfigCommand ConfigFile
            ControlGroup DevelopmentFlags DownCommand ImageTarget InviteCommand IsolatedNode KubeconfigCommand MachinePaths NamedCluster
            NamespaceMachine NodeChoice NodeDaemons NodeNetwork NodeOwner NodePackages NodeShares ProgramTrial RestoreCommand ServerRestore
            ShutdownUnit StartProbe StatusCheck StatusCommand Teardown UpOptions UpgradeCommand Uplink
            """;
        IEnumerable<string> found = Matching(Probe, "src/Kapell").Concat(Matching(Probe, "src/cluster"));
        Assert.Equal(Asking.Split(' ', '\n'), found.Select(Path.GetFileNameWithoutExtension).Order(StringComparer.Ordinal));
    }

    [Theory]
    [InlineData("KAPELL_(ROOTLESS|NODE_OF|CGROUP|START_PLAN)", "ClusterLayout.cs StartProbe.cs UserNamespace.cs")]
    [InlineData(@"exec setsid|launch\.sh", "Daemon.cs")]
    public void Few_files_know_the_variables_of_a_start_and_the_launcher(string pattern, string files) =>
        Assert.Equal(files.Split(' '), Matching(pattern, "src").Select(Path.GetFileName).Order(StringComparer.Ordinal));

    [Fact]
    public void Only_the_commands_for_learners_use_learn()
    {
        // Main and the completion know every command. list shows labs, and delete tells a lab's name from a cluster's.
        const string Allowed = @"^src/Kapell/(Lab|Tour|Browser)/|/(Program|Completion|UserLanguage|ListCommand|ClusterCommands)\.cs$";
        Assert.All(Matching(@"Kapell\.(Lab|Tour|WebConsole)\b", "src/Kapell"), static file => Assert.Matches(Allowed, file));
    }

    private static IEnumerable<string> Matching(string pattern, string folder) =>
        Repository.Files("*.cs", folder).Where(file => Regex.IsMatch(File.ReadAllText(file), pattern)).Select(Repository.Relative);
}
