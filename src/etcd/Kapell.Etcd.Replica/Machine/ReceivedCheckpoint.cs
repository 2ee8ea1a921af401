using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>A snapshot from the leader that is verified and stored on disk.</summary>
/// <param name="Store">The loaded content; null if the process has no memory for it beside the current store.</param>
internal sealed record ReceivedCheckpoint(InstallSnapshot Message, CheckpointHead Head, MvccStore? Store)
{
    /// <summary>Reads the content from disk. Required if <see cref="Store"/> is null.</summary>
    public Func<MvccStore>? Load { get; init; }
}
