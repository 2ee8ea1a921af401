using System.Net;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery.Settings;
using Kapell.Node.Named;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary>Turns <c>up --name</c>, and <c>up --config</c> with kind's file, into the start of a named cluster's folder.</summary>
internal static class NamedUp
{
    /// <summary>Flags that run a start in the background. <see cref="Detached"/> drops the second for the process that stays.</summary>
    public static readonly string[] InBackground = ["--detach=false", "--detach"];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        UpFlags typed = new();
        FlagSet flags = typed.All.Set;
        flags.Parse(args);
        KindFile? kind = flags.HelpWanted ? null : ReadKindFile(flags, output);
        string? name = flags.WasSet("name") ? flags.ValueOf("name") : kind?.Name;
        if (name is null || flags.HelpWanted)
        {
            return await UpCommand.RunAsync(args, time, output);
        }

        ClusterCatalog catalog = ClusterCatalog.Own;
        if (flags.WasSet("data-dir") && flags.ValueOf("data-dir") != catalog.Find(name)?.Layout.DataDir)
        {
            throw new FlagException($"--data-dir is not for a named cluster; {ClusterCatalog.Variable} moves the folder of them all");
        }

        ClusterCommands.RefuseOfRoot(name);
        bool detaches = flags.WasSet("detach") ? flags.ValueOf("detach") == "true" : Platform.IsLinux;
        string[] FlagsOf(NamedCluster named) =>
        [
            .. kind is null ? args : [.. kind.FlagsFor(named, [.. typed.Development.Topology.Ports]), .. args, "--config="],
            $"--name={name}", $"--data-dir={named.Layout.DataDir}", .. detaches ? InBackground : [],
        ];
        if (typed.DryRun.Value)
        {
            NamedCluster planned = catalog.Find(name) ?? catalog.Choose(name, Networks());
            return await UpCommand.RunAsync(FlagsOf(planned), time, output, planned);
        }

        using IDisposable? turn = detaches ? await catalog.LockAsync(name, time, Console.Error, CancellationToken.None) : null;
        NamedCluster? existing = catalog.Find(name);
        NamedCluster cluster = existing ?? await catalog.CreateAsync(name, Networks(), time, CancellationToken.None);
        if (InstanceLock.Holder(cluster.Layout) is not null)
        {
            throw new UpException($"the cluster {name} runs already", $"kapell down --name {name}, to start it with other flags");
        }

        int code = 0;
        try
        {
            code = await UpCommand.RunAsync(FlagsOf(cluster), time, output);
            return code;
        }
        finally
        {
            // A first start that is refused or interrupted leaves no cluster.
            if (existing is null && catalog.Find(name) is not null
                && (code == Detached.Interrupted || !Directory.Exists(cluster.Layout.Etcd)))
            {
                if (NodeOwner.LacksRights(cluster.Layout))
                {
                    turn?.Dispose(); // for the command, which enters the user namespace
                    await HostProcess.MustRunAsync(Environment.ProcessPath!, ["delete", name, "--yes"], $"kapell delete {name}", default);
                }
                else
                {
                    await new Teardown(cluster, time, output).DeleteAsync(catalog, CancellationToken.None);
                }
            }
        }
    }

    private static IPNetwork[] Networks() => [.. ServiceRange.Networks().Select(static n => n.Range)];

    /// <returns>Null unless <c>--config</c> names kind's file.</returns>
    private static KindFile? ReadKindFile(FlagSet flags, TextWriter output)
    {
        string file = flags.ValueOf("config");
        if (file != "-" && (!File.Exists(file) || file.StartsWith("/dev/", StringComparison.Ordinal))) // a pipe can be read only once
        {
            return null;
        }

        KindFile kind;
        try
        {
            SettingsDocument document = SettingsDocument.Load(file, static f => f == "-" ? Console.OpenStandardInput() : File.OpenRead(f));
            if (file != "-" && !KindFile.Matches(document))
            {
                return null;
            }

            kind = new KindFile(document, Environment.CurrentDirectory);
        }
        catch (FormatException e)
        {
            throw new UpException(e.Message, "correct the file, whose keys are the flags of kapell up --help, or those of kind");
        }

        if (kind.Unsupported.Count > 0)
        {
            string message = "these fields of kind's file have no effect here:\n" + string.Join('\n', kind.Unsupported);
            if (flags.ValueOf("ignore-unsupported") != "true")
            {
                throw new UpException(message, "remove them, or add --ignore-unsupported");
            }

            output.WriteLine(VisibleText.Entry(message));
        }

        kind.Warnings.ForEach(warning => output.WriteLine("warning: " + warning));
        return kind;
    }
}
