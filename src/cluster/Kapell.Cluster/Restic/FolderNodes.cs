using Kapell.Kubelet.Trees;
using Kapell.Storage;

namespace Kapell.Cluster.Restic;

/// <summary>A node of a folder, ready for its tree blob.</summary>
/// <param name="Name">NUL-terminated.</param>
/// <param name="Fields">See <see cref="TreeNode.ToFields"/>.</param>
/// <param name="Content">Null for all but regular files.</param>
internal sealed record NamedNode(byte[] Name, byte[] Fields, BlockList? Content)
{
    /// <summary>An estimate of the node's memory.</summary>
    public int Bytes => Name.Length + Fields.Length + 150;

    public static NamedNode Read(BinaryReader reader) => new(reader.ReadBytes(reader.ReadInt32()), reader.ReadBytes(reader.ReadInt32()),
        reader.ReadBoolean() ? new BlockList(reader.ReadInt64(), reader.ReadInt64(), reader.ReadInt64()) : null);

    public void Write(BinaryWriter writer)
    {
        writer.Write(Name.Length);
        writer.Write(Name);
        writer.Write(Fields.Length);
        writer.Write(Fields);
        writer.Write(Content is not null);
        if (Content is { } blocks)
        {
            writer.Write(blocks.Offset);
            writer.Write(blocks.Count);
            writer.Write(blocks.Length);
        }
    }
}

/// <summary>Sorts the nodes of one folder by name, as restic demands. Those that leave the memory are merged from sorted runs.</summary>
/// <param name="name">The folder's own name.</param>
internal sealed class FolderNodes(byte[] name, Spool spool)
{
    private static readonly Comparer<byte[]> ByName = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));
    private static readonly Comparer<(byte[] Name, int Run)> ByNameAndRun = Comparer<(byte[] Name, int Run)>.Create(
        static (a, b) => ByName.Compare(a.Name, b.Name) is not 0 and int order ? order : a.Run - b.Run);

    private readonly List<(long Offset, int Count)> _runs = [];
    private List<NamedNode> _nodes = [];

    public byte[] Name => name;

    /// <summary>The memory of the nodes that are in no run.</summary>
    public long Bytes { get; private set; }

    private IEnumerable<NamedNode> SortedNodes => _nodes.OrderBy(static node => node.Name, ByName);

    /// <summary>Reads the nodes that were written to a spool at an offset.</summary>
    public static IEnumerable<NamedNode> ReadRun(Spool spool, long offset, int count)
    {
        using BinaryReader reader = new(new BufferedStream(new Cursor(spool, offset)));
        for (int i = 0; i < count; i++)
        {
            yield return NamedNode.Read(reader);
        }
    }

    /// <returns>The run's offset.</returns>
    public static long WriteRun(Spool spool, IEnumerable<NamedNode> nodes)
    {
        long offset = spool.Position = spool.Length;
        BinaryWriter writer = new(new BufferedStream(spool));
        foreach (NamedNode node in nodes)
        {
            node.Write(writer);
        }

        writer.Flush();
        return offset;
    }

    public void Add(NamedNode node)
    {
        _nodes.Add(node);
        Bytes += node.Bytes;
    }

    /// <summary>Moves the nodes from the memory to a run.</summary>
    public void Spill()
    {
        if (_nodes.Count > 0)
        {
            _runs.Add((WriteRun(spool, SortedNodes), _nodes.Count));
            (_nodes, Bytes) = ([], 0);
        }
    }

    /// <summary>A walk sees a name twice if a pod deletes it and creates it again. The later node replaces the earlier.</summary>
    public IEnumerable<NamedNode> InOrder()
    {
        NamedNode? last = null;
        foreach (NamedNode node in _runs.Count == 0 ? SortedNodes : Merged())
        {
            if (last is not null && ByName.Compare(last.Name, node.Name) != 0)
            {
                yield return last;
            }

            last = node;
        }

        if (last is not null)
        {
            yield return last;
        }
    }

    private IEnumerable<NamedNode> Merged()
    {
        IEnumerator<NamedNode>[] runs =
            [.. _runs.Select(run => ReadRun(spool, run.Offset, run.Count)).Append(SortedNodes).Select(static run => run.GetEnumerator())];
        PriorityQueue<int, (byte[], int)> heads = new(ByNameAndRun);
        void Advance(int run)
        {
            if (runs[run].MoveNext())
            {
                heads.Enqueue(run, (runs[run].Current.Name, run));
            }
        }

        for (int run = 0; run < runs.Length; run++)
        {
            Advance(run);
        }

        while (heads.TryDequeue(out int run, out _))
        {
            yield return runs[run].Current;
            Advance(run);
        }
    }

    /// <summary>Reads a spool with a position of its own.</summary>
    private sealed class Cursor(Spool spool, long offset) : OneWayStream(FileAccess.Read)
    {
        public override int Read(Span<byte> buffer)
        {
            spool.Position = offset;
            int count = spool.Read(buffer);
            offset += count;
            return count;
        }
    }
}
