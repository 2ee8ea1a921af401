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
            "Removes a machine from the cluster permanently, also one that is lost: its pods are evicted and its certificates revoked. " +
                "Run it on a server.");
        FlagValue<string> dataDir = flags.String("data-dir", ClusterLayout.ClusterDataDir, "The folder of this server.");
        FlagValue<TimeSpan> timeout = flags.Duration("timeout", TimeSpan.FromMinutes(5), "How long the eviction of its pods may take.");
        FlagValue<bool> keep = flags.Bool("keep-keys", false,
            "Do not rotate the cluster's keys after removing a server. Safe only if you control that server's disk, which holds them.");
        flags.Examples.Add("kapell remove server3");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (flags.Arguments.Count != 1)
        {
            throw new FlagException("name exactly one machine to remove, as kubectl get nodes shows it");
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
        StoreNotes notes = new(members, etcdPort, RotationState.Prefix, time);
        try
        {
            ServerReport servers = await members.ReportAsync(stopping);
            if (servers.WhyNotRemove(name) is { } why)
            {
                throw new UpException($"{name} is not removed: {why}",
                    "start the servers that do not answer, or add one with kapell invite --control-plane; kapell status lists them");
            }

            using KubeClient client = ServerDuties.Connect(layout, (int)facts["securePort"]!, time);
            bool holdsKeys = servers.Servers.Any(s => s.Name == name)
                || (await KeyHolders.ReadAsync(members, etcdPort, client, time, stopping)).Contains(name);

            // Record first that a key rotation is due, so that a rerun after any later failure still rotates the keys.
            bool knowsKeys = holdsKeys && !keep.Value;
            if (knowsKeys)
            {
                await notes.WriteAsync(RotationState.Due, name, null, stopping);
            }

            await new NodeRemoval(client, members, time, output).RunAsync(name, holdsKeys, timeout.Value, stopping);
            if (knowsKeys)
            {
                await notes.WriteAsync(RotationState.Due, name, null, stopping); // again: a concurrent rotation may have sent it new keys
            }
        }
        catch (Exception e) when (e is RpcException or EtcdException)
        {
            throw new UpException($"the store refuses to remove {name}: {(e is RpcException rpc ? rpc.Status.Detail : e.Message)}",
                "kapell status shows which servers are up; a majority of the remaining ones must be");
        }

        if (!keep.Value && (await notes.ReadAsync(isFresh: true, stopping)).ContainsKey(RotationState.Due))
        {
            output.WriteLine("A removed server knew the cluster's keys and the recovery phrase, so they are rotated now");
            await CertificatesCommand.RotateAsync(layout, facts, mustFinish: false, time, output, stopping);
            output.WriteLine("next: kapell backup phrase");
        }

        return 0;
    }
}
