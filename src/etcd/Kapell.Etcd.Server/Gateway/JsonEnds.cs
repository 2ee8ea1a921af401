using System.Buffers;

namespace Kapell.Etcd.Server.Gateway;

/// <summary>
/// Scans incoming bytes once for places where a JSON value may end, because reparsing the buffer after every read would be quadratic. Only
/// a hint: it tracks strings and brackets, not the grammar.
/// </summary>
internal struct JsonEnds
{
    // Buffers up to this size are simply reparsed after every read.
    private const int ShortBytes = 16 << 10;

    private long _looked;
    private long _parsed;
    private int _depth;
    private bool _inString;
    private bool _isEscaped;

    /// <summary>
    /// True if the buffer is worth parsing: a value may have ended, or the buffer is short or has doubled since the last parse.
    /// </summary>
    /// <param name="all">The buffer, with the same start in every call until <see cref="Taken"/>.</param>
    public bool MayEnd(in ReadOnlySequence<byte> all)
    {
        bool mayEnd = HasEnd(all.Slice(_looked)) || all.Length <= ShortBytes || all.Length >= 2 * _parsed;
        _parsed = mayEnd ? all.Length : _parsed;
        return mayEnd;
    }

    /// <summary>Resets the scan after a value of this many bytes was consumed from the buffer's start.</summary>
    public void Taken(long bytes) => this = new JsonEnds { _looked = Math.Max(0, _looked - bytes) };

    // Stops at the first possible end; the bytes after it are scanned in a later call.
    private bool HasEnd(in ReadOnlySequence<byte> fresh)
    {
        foreach (ReadOnlyMemory<byte> piece in fresh)
        {
            foreach (byte next in piece.Span)
            {
                _looked++;
                if (Look(next))
                {
                    return true;
                }
            }
        }

        return false;
    }

    private bool Look(byte next)
    {
        if (_inString)
        {
            _inString = _isEscaped || next != '"';
            _isEscaped = !_isEscaped && next == '\\';
            return !_inString && _depth <= 0;
        }

        switch (next)
        {
            case (byte)'"':
                _inString = true;
                return false;
            case (byte)'{' or (byte)'[':
                _depth++;
                return false;
            case (byte)'}' or (byte)']':
                return --_depth <= 0;
            default:
                return false;
        }
    }
}
