using System.Globalization;
using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Restic;

/// <summary>
/// The position of a walk through tree blobs. The open trees lie in a <see cref="Spool"/> and are parsed token by token, because the tree
/// of a folder with a million files has 300 MB.
/// </summary>
internal sealed class TreeCursor(BlobReader blobs, string scratch) : IDisposable
{
    private readonly Spool _trees = new(scratch), _content = new(scratch);
    private readonly Stack<Level> _levels = [];
    private readonly byte[] _window = new byte[256 << 10]; // holds the longest token, an extended attribute
    private (long Offset, int Length) _loaded;

    public int Depth => _levels.Count;

    /// <summary>The trees that <see cref="Survey"/> has found missing or damaged.</summary>
    public HashSet<BlobId> Lost { get; } = [];

    /// <summary>The quoted name of the last node.</summary>
    public string Name { get; private set; } = "";

    /// <summary>The blobs of the last node.</summary>
    public IEnumerable<BlobId> Content => new BlockList(0, _content.Length / BlobId.Bytes, 0).In(_content);

    /// <exception cref="InvalidDataException">The tree is missing or damaged.</exception>
    public void Enter(BlobId tree)
    {
        long start = _trees.Length;
        try
        {
            blobs.Append(new BlobKey(tree, IsTree: true), _trees);
        }
        catch
        {
            _trees.SetLength(start);
            throw;
        }

        _levels.Push(new Level(start) { Position = start });
        while (Token().TokenType is not (JsonTokenType.StartArray or JsonTokenType.Null))
        {
            // The nodes are the only field.
        }
    }

    /// <returns>Null after the last node of the current tree, which is then left.</returns>
    public TreeNode? Next()
    {
        if (Token().TokenType == JsonTokenType.StartObject)
        {
            return ReadNode();
        }

        _trees.SetLength(_levels.Pop().Start);
        _loaded = default;
        return null;
    }

    /// <summary>Returns all nodes below a tree, and passes over damaged trees.</summary>
    /// <param name="enters">Is asked before each tree.</param>
    public IEnumerable<TreeNode> Survey(BlobId root, Func<BlobId, bool> enters, CancellationToken stopping)
    {
        TryEnter(root, enters);
        while (Depth > 0)
        {
            stopping.ThrowIfCancellationRequested();
            if (Next() is { } node)
            {
                yield return node;
                TryEnter(node.Subtree, enters);
            }
        }
    }

    public void Dispose()
    {
        _trees.Dispose();
        _content.Dispose();
    }

    private static FileTime TimeOf(Utf8JsonReader token)
    {
        ReadOnlySpan<byte> fraction = token.ValueSpan.IndexOf((byte)'.') is >= 0 and int point ? token.ValueSpan[(point + 1)..] : "Z"u8;
        string digits = Encoding.ASCII.GetString(fraction[..fraction.IndexOfAnyExceptInRange((byte)'0', (byte)'9')]).PadRight(9, '0');
        return token.TryGetDateTimeOffset(out DateTimeOffset time)
            ? new FileTime(time.ToUnixTimeSeconds(), int.Parse(digits, CultureInfo.InvariantCulture)) : default;
    }

    private static byte[] BytesOf(Utf8JsonReader token, bool isRaw) =>
        [.. isRaw ? token.GetBytesFromBase64() : Encoding.UTF8.GetBytes(token.GetString() ?? ""), 0];

    private void TryEnter(BlobId? tree, Func<BlobId, bool> enters)
    {
        if (tree is not { } id || !enters(id))
        {
            return;
        }

        try
        {
            Enter(id);
        }
        catch (Exception e) when (Repository.IsDamage(e))
        {
            Lost.Add(id);
        }
    }

    private TreeNode ReadNode()
    {
        _content.SetLength(0);
        FileMetadata metadata = default;
        List<ExtendedAttribute> attributes = [];
        (byte[] target, BlobId? subtree, FileTime? changed, ulong inode, long length, long link) = ([0], null, null, 0, 0, 0);
        while (NextField() is { } field)
        {
            Utf8JsonReader value = Token();
            switch (field)
            {
                case "name":
                    Name = value.GetString() ?? "";
                    break;
                case "type":
                    string? type = value.GetString();
                    metadata = metadata with { Type = Array.Find(TreeNode.Types, known => known.Name == type).Type };
                    break;
                case "mode":
                    metadata = metadata with { Mode = TreeNode.UnixModeOf(value.GetUInt32()) };
                    break;
                case "mtime":
                    metadata = metadata with { Modified = TimeOf(value) };
                    break;
                case "uid":
                    metadata = metadata with { User = value.GetUInt32() };
                    break;
                case "gid":
                    metadata = metadata with { Group = value.GetUInt32() };
                    break;
                case "device":
                    metadata = metadata with { Device = (long)value.GetUInt64() };
                    break;
                case "ctime":
                    changed = TimeOf(value);
                    break;
                case "inode":
                    inode = value.GetUInt64();
                    break;
                case "device_id":
                    link = (long)value.GetUInt64();
                    break;
                case "size":
                    length = value.GetInt64();
                    break;
                case "linktarget" or "linktarget_raw":
                    target = BytesOf(value, isRaw: field != "linktarget");
                    break;
                case "subtree":
                    subtree = BlobId.Parse(value.GetString());
                    break;
                case "content" when value.TokenType == JsonTokenType.StartArray:
                    ReadContent();
                    break;
                case "extended_attributes" when value.TokenType == JsonTokenType.StartArray:
                    ReadAttributes(attributes);
                    break;
                default:
                    Skip(value);
                    break;
            }
        }

        return new TreeNode(metadata with { Accessed = metadata.Modified }, attributes)
        {
            Target = target,
            Subtree = subtree,
            Length = length,
            LinkNumber = link,
            Stamp = changed is { } at ? new FileStamp(inode, (at.Seconds * FileTime.NanosecondsPerSecond) + at.Nanoseconds, length) : null,
        };
    }

    private void ReadContent()
    {
        while (Token() is { TokenType: JsonTokenType.String } id)
        {
            _content.Append(Convert.FromHexString(id.ValueSpan));
        }
    }

    private void ReadAttributes(List<ExtendedAttribute> attributes)
    {
        while (Token().TokenType == JsonTokenType.StartObject)
        {
            ExtendedAttribute attribute = new([0], []);
            while (NextField() is { } field)
            {
                Utf8JsonReader value = Token();
                attribute = field switch
                {
                    "name" or "name_raw" => attribute with { Name = BytesOf(value, isRaw: field != "name") },
                    "value" when value.TokenType == JsonTokenType.String => attribute with { Value = value.GetBytesFromBase64() },
                    _ => attribute,
                };
            }

            attributes.Add(attribute);
        }
    }

    /// <returns>Null at the end of the object.</returns>
    private string? NextField() => Token() is { TokenType: JsonTokenType.PropertyName } name ? name.GetString() : null;

    private void Skip(Utf8JsonReader value)
    {
        if (value.TokenType is JsonTokenType.StartObject or JsonTokenType.StartArray)
        {
            for (int depth = value.CurrentDepth; Token().CurrentDepth > depth;)
            {
                // Kapell uses no other field.
            }
        }
    }

    /// <returns>A reader on the current tree's next token, which is valid until the next call.</returns>
    private Utf8JsonReader Token()
    {
        Level level = _levels.Peek();
        for (bool isFresh = false; ; isFresh = true)
        {
            long at = level.Position - _loaded.Offset;
            ReadOnlySpan<byte> text = at >= 0 && at < _loaded.Length ? _window.AsSpan((int)at.._loaded.Length) : [];
            Utf8JsonReader reader = new(text, isFinalBlock: false, level.State);
            if (reader.Read())
            {
                (level.Position, level.State) = (level.Position + reader.BytesConsumed, reader.CurrentState);
                return reader;
            }

            if (isFresh)
            {
                throw new FormatException("a tree of the repository is cut off, or has a field that is too long");
            }

            _loaded = (level.Position, (int)Math.Min(_window.Length, _trees.Length - level.Position));
            _trees.ReadAt(_loaded.Offset, _window.AsSpan(0, _loaded.Length));
        }
    }

    /// <param name="Start">The tree's offset in the spool.</param>
    private sealed record Level(long Start)
    {
        public long Position { get; set; }

        public JsonReaderState State { get; set; }
    }
}
