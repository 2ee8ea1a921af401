using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cli.Up;
using Kapell.Cli.Why;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Lab.Keeper;
using Kapell.Story.Diagnosis;
using Kapell.WebConsole;
using Kapell.WebConsole.Cluster;
using Kapell.WebConsole.Live;
using Kapell.WebConsole.Quorum;

namespace Kapell.Cli.Browser;

/// <summary><c>kapell console</c>: serves a page for this machine's browser until Ctrl-C.</summary>
internal static class ConsoleCommand
{
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan LabLifetime = TimeSpan.FromMilliseconds(150);
    private static readonly TimeSpan ClusterLifetime = TimeSpan.FromSeconds(1);

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = new("kapell console",
            "Serves a web page that shows why workloads do not run, what has changed, and the store's leader. The link works once, and " +
                "on this machine only.");
        ClusterFlags kubeconfig = new(flags);
        FlagValue<string> labName = flags.String("lab", "",
            "The lab to show, with buttons that inject and heal faults. Without --kubeconfig, the one that kapell lab up made.");
        FlagValue<int> port = flags.Int("port", 0, "Port on 127.0.0.1; 0 takes a free one.");
        flags.Examples.Add("kapell up --detach && kapell console");
        flags.Examples.Add("kapell lab up --members 5 && kapell console --lab lab");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        (string file, string context) = kubeconfig.Choose();
        KeeperClient? lab = labName.Value.Length > 0 ? new KeeperClient(labName.Value)
            : !kubeconfig.IsGiven && LabFolders.Names().Contains(KeeperClient.UsualName)
            ? new KeeperClient(KeeperClient.UsualName) : null;
        if (lab is not null)
        {
            // Query the lab now, so that a missing lab fails the command instead of the page.
            string kind = (await lab.FactsAsync(CancellationToken.None)).Kind;
            bool isCluster = kind == "consul"
                ? throw new UpException("the console shows stores and clusters, and this lab has Consul servers", "kapell lab status")
                : kind == "cluster";
            file = isCluster ? (await lab.ShellAsync(null, CancellationToken.None)).Environment["KUBECONFIG"] : "";
            context = "";
        }

        bool hasCluster = ClusterFlags.Files(file).Any(File.Exists);
        if (lab is null && !hasCluster)
        {
            throw new UpException($"there is nothing to show: no cluster ({file}) and no lab", "kapell up, or kapell lab up");
        }

        using KubeClient? client = !hasCluster ? null
            : new KubeClient(ClusterFlags.Load(file, context).WithUserAgent("kapell-console") with { Timeout = AnswersWithin }, time);
        await Foreground.RunAsync(stopping => ServeAsync(client, lab, port.Value, time, output, stopping));
        return 0;
    }

    private static async Task ServeAsync(KubeClient? client, KeeperClient? lab, int port, TimeProvider time, TextWriter output,
        CancellationToken stopping)
    {
        await using LabQuorum? ofLab = lab is null ? null : new LabQuorum(lab, time, stopping);
        IQuorum? quorum = ofLab is not null ? ofLab
            : await HasStoreAsync(client!, time, stopping) ? new ClusterQuorum(client!, time) : null;
        ClusterWatch? watch = client is null ? null : new ClusterWatch(client, time);
        ConsoleParts parts = new()
        {
            Title = lab?.Title ?? client!.Config.Server.Authority, // lab or client is not null
            Quorum = quorum, Questions = client is null ? null : QueriesOf(client, time),
            Live = [.. quorum is null ? [] : (ILiveView[])[LiveQuorum.Of(quorum, lab is null ? ClusterLifetime : LabLifetime, time)],
                .. watch?.Views ?? []],
        };
        await using ConsoleServer server = await StartAsync(parts, port, time, stopping);
        output.WriteLine($"open {server.Link}\n\nThe link works once. Ctrl-C ends the console, and nothing else.");
        await output.FlushAsync(stopping);
        await (watch?.RunAsync(stopping) ?? Task.Delay(Timeout.Infinite, stopping));
    }

    private static ClusterQueries QueriesOf(KubeClient client, TimeProvider time) => new(client, new Placement(time), time)
    {
        DiagnoseUrl = (url, say, cancellation) =>
            new UrlDiagnosis(new Surroundings(client, time, cancellation), say, time).OfAsync(url, client.Config.Namespace),
    };

    /// <summary>False for an upstream API server, and for a user who may not see the store.</summary>
    private static async Task<bool> HasStoreAsync(KubeClient client, TimeProvider time, CancellationToken cancellation)
    {
        try
        {
            await new ClusterQuorum(client, time).FactsAsync(cancellation);
            return true;
        }
        catch (RefusedException)
        {
            return false;
        }
    }

    private static async Task<ConsoleServer> StartAsync(ConsoleParts parts, int port, TimeProvider time, CancellationToken stopping)
    {
        try
        {
            return await ConsoleServer.StartAsync(parts, port, time, stopping);
        }
        catch (IOException e)
        {
            throw new UpException(e.Message, "choose another --port, or leave it out for a free one");
        }
    }
}
