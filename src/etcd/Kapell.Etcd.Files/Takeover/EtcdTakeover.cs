using Kapell.Base;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Rpc;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>
/// Converts an etcd data directory at startup: the applied state becomes a checkpoint, and the later entries, terms and vote become the
/// log. Startup then continues as usual.
/// </summary>
internal static class EtcdTakeover
{
    /// <summary>Runs or resumes the takeover; does nothing if the directory has no etcd files.</summary>
    /// <exception cref="IOException">
    /// The takeover failed and left the directory unchanged; the message names the file and the reason.
    /// </exception>
    public static void Run(IDisk disk, ReplicaSettings settings, ILogger logger)
    {
        TakeoverLayout places = new(disk, settings);
        if (places.IsComplete)
        {
            TakeoverLog.Resumed(logger);
            TakeoverLog.Done(logger, string.Join(", ", places.Finish()));
            return;
        }

        if (!places.HasEtcdLog)
        {
            if (places.HasDatabase)
            {
                throw new TakeoverException(
                    $"{places.Database} is a database of etcd, but {places.Log} holds no log of etcd (--wal-dir?): Kapell cannot tell "
                    + $"which member this is. "
                    + "To begin a new cluster with its keys: kapell etcdutl snapshot restore --skip-hash-check");
            }

            return;
        }

        RefuseWhatCannotBe(places);
        using DirectoryLock held = DirectoryLock.TryHold(places.Database) ?? throw new TakeoverException(
            $"{places.Database} is in use by another process: stop etcd first");
        places.Discard();
        using (IDiskFile file = disk.Open(places.Database, DiskOpen.Read))
        {
            TakeoverLog.Begins(logger, settings.DataDirectory, file.Length);
        }

        EtcdMember member = new EtcdMemberReader(disk, places.Snapshots, places.Log, settings.LearnersMax).Read(places.Database);
        using (member.Store)
        {
            Tell(logger, member);
            LogHead log = new() { Identity = (member.Cluster, member.Id), State = member.State };
            MemberFiles.Write(disk, (places.NewSnapshots, places.NewLog), settings.SegmentBytes, member.Head, member.Store, log,
                member.Entries);
        }

        TakeoverLog.Written(logger, member.Head.Index, member.Entries.Count);
        places.Complete();
        if (!Platform.IsLinux)
        {
            held.Dispose(); // Windows cannot rename a folder while a file in it is open.
        }

        TakeoverLog.Done(logger, string.Join(", ", places.Finish()));
        if (member.Head.Members.Count > 1)
        {
            TakeoverLog.AllMustMove(logger, member.Head.Members.Count);
        }
    }

    private static void RefuseWhatCannotBe(TakeoverLayout places)
    {
        if (places.HasOwnLog)
        {
            throw new TakeoverException(
                $"{places.Log} holds a log of etcd and one of Kapell: one of them was put there by hand, move it away");
        }

        if (!places.HasDatabase)
        {
            throw new TakeoverException($"{places.Log} holds a log of etcd, but there is no {places.Database}");
        }
    }

    private static void Tell(ILogger logger, EtcdMember member)
    {
        foreach (string remark in member.Remarks)
        {
            TakeoverLog.Remark(logger, remark);
        }

        TakeoverLog.Read(
            logger, HexId.Of(member.Id), HexId.Of(member.Cluster), member.Store.Revision,
            member.Store.CompactRevision, member.Head.Index, member.Entries.Count, member.State.Commit.Value, member.State.Term.Value);
    }
}
