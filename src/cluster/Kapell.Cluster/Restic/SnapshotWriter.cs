using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Restic;

/// <summary>Stores one copy of some volumes as blobs. Its memory grows neither with their files nor with their folders.</summary>
internal sealed class SnapshotWriter : IDisposable
{
    private const int NodeBytesMax = 4 << 20;
    private const int LevelBytes = 400, LevelBytesMax = 64 << 20; // as in the walk, whose node may not keep to them
    private readonly Repository _repository;
    private readonly BlobIndex _index;
    private readonly BlobWriter _blobs;
    private readonly FileBlocks _blocks;
    private readonly Spool _lists, _runs, _json;
    private readonly SpoolTable<FileStamp, BlockList> _known;
    private readonly SpoolTable<int, long> _linked; // the offset in _runs of each file with a FileEntry.Number
    private readonly Stack<FolderNodes> _open = [];
    private readonly Dictionary<string, BlobId> _trees = [];
    private readonly BlobId[] _earlierPacks;
    private string _volume = "";
    private long _nodeBytes, _levelBytes;
    private bool _isComplete;

    /// <param name="reserve">Free bytes that the copy must leave.</param>
    public SnapshotWriter(Repository repository, BlobIndex index, long reserve)
    {
        string scratch = repository.Scratch;
        DriveInfo disk = new(scratch);
        Spool NewSpool() => new(scratch) { Room = Math.Max(BlobWriter.BlockBytes, (disk.AvailableFreeSpace - reserve) / 4) };
        (_repository, _index, _earlierPacks, _blobs) = (repository, index, [.. index.Packs], new BlobWriter(repository, index, reserve));
        (_lists, _runs, _json) = (NewSpool(), NewSpool(), NewSpool());
        (_known, _linked, _blocks) = (new(scratch), new(scratch), new FileBlocks(_blobs, _lists, scratch));
    }

    /// <summary>The versions of files that need not be read.</summary>
    public IEnumerable<FileStamp> Known => _known.Keys;

    /// <summary>Adds the files of an earlier copy to <see cref="Known"/>, except those of which the repository has lost a blob.</summary>
    /// <returns>The packs of the trees that are damaged.</returns>
    public HashSet<BlobId> BuildOn(BlobId tree, CancellationToken stopping)
    {
        using BlobReader reader = new(_repository, _index, _repository.Scratch);
        using TreeCursor cursor = new(reader, _repository.Scratch);
        foreach (TreeNode node in cursor.Survey(tree, enters: static _ => true, stopping))
        {
            if (node.Stamp is { } stamp && cursor.Content.All(id => _index.Contains(new BlobKey(id, IsTree: false))))
            {
                long start = _lists.Length;
                foreach (BlobId id in cursor.Content)
                {
                    _lists.Append(id.ToArray());
                }

                _known.Set(stamp, new BlockList(start, (_lists.Length - start) / BlobId.Bytes, node.Length));
            }
        }

        return [.. cursor.Lost.Select(id => _index.Find(new BlobKey(id, IsTree: true))?.Pack).OfType<BlobId>()];
    }

    /// <param name="entries">They begin with a <see cref="VolumePart"/>.</param>
    /// <returns>For each volume, a tree that holds its folder. The packs are durable.</returns>
    /// <exception cref="InvalidDataException">The entries do not form one whole tree for each volume.</exception>
    public Dictionary<string, BlobId> Write(IEnumerable<TreeEntry> entries)
    {
        foreach (TreeEntry entry in TreeEntry.Checked(entries))
        {
            switch (entry)
            {
                case VolumePart part:
                    _volume = part.Volume;
                    break;
                case FileContent ahead:
                    BlockList blocks = _blocks.Add(ahead.Content);
                    if (blocks.Length == ahead.Stamp.Length)
                    {
                        _known.Set(ahead.Stamp, blocks);
                    }

                    break;
                case FolderStart folder:
                    Enter(folder.Name);
                    break;
                case FolderEnd end:
                    Leave(end);
                    break;
                case FileEntry file:
                    AddFile(file);
                    break;
                case HardLink link when _linked.TryGet(link.Number, out long offset):
                    Add(FolderNodes.ReadRun(_runs, offset, 1).Single() with { Name = link.Name });
                    break;
                case HardLink:
                    throw new InvalidDataException("the archive has a hard link to no file");
            }
        }

        _blobs.Flush();
        _isComplete = true;
        return _trees;
    }

    /// <summary>Deletes the packs of a copy that has failed, because they may have taken the room of the next one.</summary>
    public void Dispose()
    {
        Array.ForEach<IDisposable>([_blobs, _lists, _runs, _json, _known, _linked], static part => part.Dispose());
        HashSet<BlobId> unused = _isComplete ? [] : [.. _index.Packs.Except(_earlierPacks)];
        _index.Forget(unused);
        foreach (BlobId pack in unused)
        {
            _repository.Discard(Repository.Packs, pack);
        }
    }

    private void Enter(byte[] name)
    {
        if ((_levelBytes += LevelBytes + name.Length) > LevelBytesMax)
        {
            throw new InvalidDataException($"its folders are nested too deeply: {_open.Count} levels");
        }

        _open.Push(new FolderNodes(name, _runs));
    }

    private void Leave(FolderEnd end)
    {
        FolderNodes folder = _open.Pop();
        _levelBytes -= LevelBytes + folder.Name.Length;
        _nodeBytes -= folder.Bytes;
        TreeNode node = new(end.Metadata, end.Attributes) { Subtree = WriteTree(folder.InOrder()) };
        Add(new NamedNode(folder.Name, node.ToFields(), Content: null));
    }

    private void AddFile(FileEntry file)
    {
        BlockList? blocks = file.Metadata.Type == FileType.Regular ? BlocksOf(file) : null;
        TreeNode node = new(file.Metadata, file.Attributes)
        {
            Target = file.Target,
            Length = blocks?.Length ?? 0,
            Stamp = file.Stamp?.Length == blocks?.Length ? file.Stamp : null, // A read may have failed halfway.
            LinkNumber = file.Number,
        };
        NamedNode named = new(file.Name, node.ToFields(), blocks);
        if (file.Number != 0)
        {
            _linked.Set(file.Number, FolderNodes.WriteRun(_runs, [named]));
        }

        Add(named);
    }

    private BlockList BlocksOf(FileEntry file)
    {
        if (file is not { IsKnown: true, Stamp: { } stamp })
        {
            return _blocks.Add(file.Content);
        }

        if (!_known.TryGet(stamp, out BlockList blocks))
        {
            throw new InvalidDataException("the archive lacks the data of a file");
        }

        return blocks;
    }

    private void Add(NamedNode node)
    {
        if (!_open.TryPeek(out FolderNodes? folder))
        {
            _trees[_volume] = WriteTree([node with { Name = Encoding.UTF8.GetBytes(_volume + "\0") }]);
            return;
        }

        folder.Add(node);
        if ((_nodeBytes += node.Bytes) > NodeBytesMax)
        {
            foreach (FolderNodes open in _open)
            {
                open.Spill();
            }

            _nodeBytes = 0;
        }
    }

    private BlobId WriteTree(IEnumerable<NamedNode> nodes)
    {
        _json.SetLength(0);
        BufferedStream json = new(_json);
        json.Write("{\"nodes\":["u8);
        foreach ((int place, NamedNode node) in nodes.Index())
        {
            json.Write(place == 0 ? "{\"name\":\""u8 : ",{\"name\":\""u8);
            json.Write(JsonEncodedText.Encode(TreeNode.Quote(node.Name.AsSpan(..^1))).EncodedUtf8Bytes);
            json.Write("\","u8);
            json.Write(node.Fields);
            json.Write(node.Content is null ? ",\"content\":null"u8 : ",\"content\":["u8);
            foreach ((int number, BlobId id) in node.Content?.In(_lists).Index() ?? [])
            {
                json.Write(Encoding.ASCII.GetBytes(number == 0 ? $"\"{id}\"" : $",\"{id}\""));
            }

            json.Write(node.Content is null ? "}"u8 : "]}"u8);
        }

        json.Write("]}\n"u8);
        json.Flush();
        return _blobs.Add(_json, isTree: true);
    }
}
