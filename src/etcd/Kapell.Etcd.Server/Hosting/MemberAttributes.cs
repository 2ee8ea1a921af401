using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Flags;

namespace Kapell.Etcd.Server.Hosting;

/// <summary>Publishes this member's name and client URLs through Raft when they have changed.</summary>
/// <remarks>etcd: server/etcdserver/server.go publishV3</remarks>
internal static class MemberAttributes
{
    /// <summary>True if the local membership shows that an earlier run of this member published its attributes.</summary>
    public static bool AreKnown(SharedStore shared) =>
        shared.Reading(() => shared.Replica.Applier.Members.Find(shared.Header.MemberId)) is { ClientURLs.Count: > 0 };

    /// <returns>False if the member stopped before its attributes were published.</returns>
    public static async Task<bool> PublishAsync(ReplicaHost host, EtcdOptions options, CancellationToken cancellation)
    {
        (ReplicaClient replica, SharedStore shared) = (host.Client, host.Shared);
        try
        {
            await host.Ready.WaitAsync(cancellation);

            // Retry until a leader exists. Each barrier waits for one until it times out, but a stopped member answers at once.
            while (await replica.ReadBarrierAsync(cancellation) is { } error)
            {
                if (error == EtcdError.Stopped)
                {
                    return false;
                }
            }

            ulong self = shared.Header.MemberId;
            Member? known = shared.Reading(() => shared.Replica.Applier.Members.Find(self));
            if (known is not null && known.Name == options.Name && known.ClientURLs.SequenceEqual(options.AdvertiseClientUrls))
            {
                return true;
            }

            Member attributes = new() { ID = self, Name = options.Name };
            attributes.ClientURLs.AddRange(options.AdvertiseClientUrls);
            ApplyOutcome outcome;
            do
            {
                outcome = await replica.ProposeAsync(CommandKind.MemberAttributes, attributes, cancellation);
            }
            while (outcome.Error is not null && outcome.Error != EtcdError.Stopped);
            return outcome.Error is null;
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // The member is stopping; the next start publishes the attributes.
            return false;
        }
    }
}
