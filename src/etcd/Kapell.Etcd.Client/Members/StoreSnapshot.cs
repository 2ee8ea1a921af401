using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client.Members;

/// <summary>Saves a snapshot of one member to a file, like <c>etcdctl snapshot save</c>. It works without a quorum.</summary>
internal static class StoreSnapshot
{
    /// <param name="options">Only the first endpoint is asked.</param>
    public static async Task SaveAsync(EtcdClientOptions options, string path, CancellationToken cancellation)
    {
        using EtcdConnections connections = new(options);
        using var call = new Maintenance.MaintenanceClient(connections.Current.Channel).Snapshot(new SnapshotRequest(),
            cancellationToken: cancellation);
#pragma warning disable RS0030 // The client package does not depend on Kapell.Storage.
        using FileStream file = new(path,
            Base.OwnerOnly.Create(new FileStreamOptions { Mode = FileMode.Create, Access = FileAccess.Write }));
#pragma warning restore RS0030
        await foreach (SnapshotResponse part in call.ResponseStream.ReadAllAsync(cancellation).ConfigureAwait(false))
        {
            await file.WriteAsync(part.Blob.Memory, cancellation).ConfigureAwait(false);
        }

        await file.FlushAsync(cancellation).ConfigureAwait(false);
    }
}
