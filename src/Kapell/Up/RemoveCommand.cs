using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;

namespace Kapell.Cli.Up;

/// <summary><c>kapell remove NODE</c>: removes a machine from the cluster permanently.</summary>
internal static class RemoveCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell remove NODE",
            "Takes a machine out of the cluster for good, also one that is lost: its pods move away, and it has no rights any more. Run it "
                + "on a server.");
        FlagValue<string> dataDir = flags.String("data-dir", ClusterLayout.ClusterDataDir, "The folder of this server.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromMinutes(5), "How long its pods may take to move away.");
        FlagValue<bool> keep = flags.Bool("keep-keys", false,
            "Do not exchange the cluster's keys after the removal of a server, which knew them: its disk is in your hands.");
        flags.Examples.Add("kapell remove server3");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (flags.Arguments.Count != 1)
        {
            throw new FlagException("name the one machine that is to go, as kubectl get nodes shows it");
        }

        ClusterLayout layout = new(dataDir.Value);
        JsonNode facts = await InviteCommand.RunningAsync(layout, stopping);
        string name = flags.Arguments[0];
        if (facts["nodeName"]?.ToString() == name)
        {
            throw new UpException($"{name} is this machine, and cannot remove itself", "run the command on another server");
        }

        int etcdPort = (int)facts["etcdPort"]!; // always in a server's ready file
        StoreMembers members = new(layout, etcdPort, time);
        StoreNotes notes = new(members, etcdPort, KeyExchange.Prefix, time);
        try
        {
            // Record first that a key rotation is due, so that a rerun after any later failure still rotates the keys.
            bool knowsKeys = !keep.Value && (await members.ReportAsync(stopping)).Servers.Any(s => s.Name == name);
            if (knowsKeys)
            {
                await notes.WriteAsync(KeyExchange.Due, name, null, stopping);
            }

            using KubeClient client = ServerDuties.Connect(layout, (int)facts["securePort"]!, time);
            await new NodeRemoval(client, members, time, output).RunAsync(name, timeout.Value, stopping);
            if (knowsKeys)
            {
                await notes.WriteAsync(KeyExchange.Due, name, null, stopping); // again: a concurrent rotation may have sent it new keys
            }
        }
        catch (Exception e) when (e is RpcException or EtcdException)
        {
            throw new UpException($"the store does not let {name} go: {(e is RpcException rpc ? rpc.Status.Detail : e.Message)}",
                "kapell status shows which servers live; more than half of the others must");
        }

        if (!keep.Value && (await notes.ReadAsync(isFresh: true, stopping)).ContainsKey(KeyExchange.Due))
        {
            output.WriteLine("A removed server knew the cluster's keys and the recovery phrase, so they are exchanged now");
            await CertificatesCommand.RotateAsync(layout, facts, mustFinish: false, time, output, stopping);
            output.WriteLine("next: kapell backup phrase");
        }

        return 0;
    }
}
