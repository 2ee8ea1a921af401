using Kapell.Base;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Restic;

/// <summary>Reads volumes from a repository, beside any writer.</summary>
internal sealed class SnapshotReader : IDisposable
{
    public const int DiskBlockBytes = 4096;

    private readonly Repository _repository;
    private readonly BlobIndex _index;
    private readonly BlobReader _blobs;
    private readonly string _scratch;

    /// <param name="scratch">See <see cref="Spool"/>. The repository may be read-only.</param>
    /// <param name="checksTags">See <see cref="BlobReader.ChecksTags"/>.</param>
    public SnapshotReader(string folder, string password, string scratch, bool checksTags = false)
    {
        (_repository, _scratch) = (new Repository(folder, password), scratch);
        _index = new BlobIndex(_repository, scratch);
        _blobs = new BlobReader(_repository, _index, scratch) { ChecksTags = checksTags };
    }

    /// <param name="tree">A result of <see cref="SnapshotWriter.Write"/>.</param>
    /// <exception cref="InvalidDataException">A blob is missing or damaged.</exception>
    public IEnumerable<TreeEntry> Read(BlobId tree)
    {
        using TreeCursor cursor = new(_blobs, _scratch);
        using SpoolTable<long, bool> linked = new(_scratch);
        Stack<TreeNode> folders = [];
        Explain("the volume's folder", () => cursor.Enter(tree));
        while (cursor.Depth > 0)
        {
            if (cursor.Next() is not { } node)
            {
                if (folders.TryPop(out TreeNode? left))
                {
                    yield return new FolderEnd(left.Metadata, left.Attributes);
                }

                continue;
            }

            byte[] name = TreeNode.Unquote(cursor.Name);
            if (node.Subtree is { } subtree)
            {
                Explain(TitleOf(name), () => cursor.Enter(subtree));
                folders.Push(node);
                yield return new FolderStart(name);
            }
            else if (node.LinkNumber != 0 && !linked.Set(node.LinkNumber, true))
            {
                yield return new HardLink(name, (int)node.LinkNumber);
            }
            else
            {
                bool hasData = node is { Metadata.Type: FileType.Regular, Length: > 0 };
                yield return new FileEntry(name, node.Metadata, node.Attributes)
                {
                    Number = (int)node.LinkNumber,
                    Target = node.Target,
                    Content = hasData ? ContentOf(name, cursor) : [],
                };
            }
        }
    }

    /// <summary>The room that a file or folder takes on a disk. An empty one counts as a block, for its inode and its name.</summary>
    public static long RoomOf(long length) => Math.Max(1, (length + DiskBlockBytes - 1) / DiskBlockBytes) * DiskBlockBytes;

    /// <summary>Estimates the room that a volume's content needs, rather too low, because a run of equal blocks may be a hole.</summary>
    public long Measure(BlobId tree, CancellationToken stopping)
    {
        using TreeCursor cursor = new(_blobs, _scratch);
        using SpoolTable<long, bool> linked = new(_scratch);
        bool IsFirstName(TreeNode node) => node.LinkNumber == 0 || linked.Set(node.LinkNumber, true);
        long bytes = 0;
        foreach (TreeNode node in cursor.Survey(tree, enters: static _ => true, stopping).Skip(1).Where(IsFirstName))
        {
            (long runs, BlobId? last) = (0, null);
            foreach (BlobId block in cursor.Content)
            {
                (runs, last) = (block == last ? runs : runs + 1, block);
            }

            bytes += RoomOf(Math.Min(node.Length, runs * BlobWriter.BlockBytes));
        }

        return bytes;
    }

    public void Dispose()
    {
        _blobs.Dispose();
        _index.Dispose();
        _repository.Dispose();
    }

    private static string TitleOf(byte[] name) => $"\"{ByteText.Show(name.AsSpan(..^1), 100)}\"";

    private IEnumerable<Extent> ContentOf(byte[] name, TreeCursor cursor)
    {
        using IEnumerator<Extent> extents = FileBlocks.Read(cursor.Content, _blobs).GetEnumerator();
        while (true)
        {
            try
            {
                if (!extents.MoveNext())
                {
                    yield break;
                }
            }
            catch (InvalidDataException e)
            {
                throw Lost(TitleOf(name), e);
            }

            yield return extents.Current;
        }
    }

    private void Explain(string what, Action read)
    {
        try
        {
            read();
        }
        catch (InvalidDataException e)
        {
            throw Lost(what, e);
        }
    }

    private InvalidDataException Lost(string what, InvalidDataException reason) =>
        new($"{_repository.Folder} cannot give {what}: {reason.Message}. restic restores the other files", reason);
}
