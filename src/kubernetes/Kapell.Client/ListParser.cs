using System.Text;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Client;

/// <summary>
/// Reads one list item by item, so that the response is never in memory as a whole. Upstream leaves <c>kind</c> and <c>apiVersion</c> out
/// of the items; they are put back from the list's own, so that an object reads the same in a list and in a watch.
/// </summary>
/// <param name="keep">Returns what the list holds in place of an item; null for nothing.</param>
internal sealed class ListParser(Func<KubeObject, KubeObject?> keep)
{
    private const int BufferBytesMin = 4 << 10, BufferBytesUsual = 256 << 10;

    private readonly List<KubeObject> _objects = [];
    private readonly Queue<(byte[] Json, bool HasKind)> _beforeKind = new(); // items that wait for the list's kind and apiVersion
    private JsonReaderState _state = new(new JsonReaderOptions { MaxDepth = JsonDepth.Inner });
    private Stage _stage;
    private string? _kind, _apiVersion;
    private string _resourceVersion = "", _next = "";
    private byte[]? _head;

    private enum Stage
    {
        Start,
        Fields,
        Items,
        End,
    }

    /// <exception cref="JsonException">The body is not a whole list.</exception>
    /// <exception cref="HttpRequestException">The connection broke.</exception>
    public async Task<KubeList> ReadAsync(HttpContent content, CancellationToken cancellation)
    {
        using Stream body = await content.ReadAsStreamAsync(cancellation).OffContext();
        byte[] buffer = new byte[BufferBytesMin];
        int count = 0;
        while (await ReadSomeAsync(body, buffer.AsMemory(count), cancellation).OffContext() is > 0 and var read)
        {
            count += read;
            if (count < buffer.Length)
            {
                continue;
            }

            // An incomplete item is parsed again. Doubling the buffer keeps that linear.
            count -= Parse(buffer, isLast: false);
            byte[] next = buffer.Length < BufferBytesUsual || count > buffer.Length / 2 ? new byte[2L * buffer.Length] : buffer;
            Array.Copy(buffer, buffer.Length - count, next, 0, count);
            buffer = next;
        }

        Parse(buffer.AsSpan(0, count), isLast: true);
        if (_stage != Stage.End)
        {
            throw new JsonException("the list is incomplete");
        }

        CompleteItems();
        return new KubeList(_objects, _resourceVersion, _next);
    }

    private static async Task<int> ReadSomeAsync(Stream body, Memory<byte> into, CancellationToken cancellation)
    {
        try
        {
            return await body.ReadAsync(into, cancellation).OffContext();
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // HttpContent wraps the same errors for the responses that are read at once.
            cancellation.ThrowIfCancellationRequested();
            HttpRequestError error = (e as HttpIOException)?.HttpRequestError ?? HttpRequestError.Unknown;
            throw new HttpRequestException(error, $"the list broke off: {e.Message}", e);
        }
    }

    /// <returns>The bytes of the complete fields and items.</returns>
    private int Parse(ReadOnlySpan<byte> utf8, bool isLast)
    {
        Utf8JsonReader reader = new(utf8, isLast, _state);
        int consumed = 0;
        while (_stage != Stage.End && reader.Read() && TryTake(ref reader, utf8))
        {
            (consumed, _state) = ((int)reader.BytesConsumed, reader.CurrentState);
        }

        return _stage == Stage.End ? utf8.Length : consumed;
    }

    /// <returns>False if the field or item at the reader is incomplete.</returns>
    private bool TryTake(ref Utf8JsonReader reader, ReadOnlySpan<byte> utf8)
    {
        switch (_stage, reader.TokenType)
        {
            case (Stage.Start, JsonTokenType.StartObject) or (Stage.Items, JsonTokenType.EndArray):
                _stage = Stage.Fields;
                return true;
            case (Stage.Fields, JsonTokenType.PropertyName):
                return reader.ValueTextEquals("items"u8) ? TryBeginItems(ref reader) : TryTakeField(ref reader);
            case (Stage.Fields, JsonTokenType.EndObject):
                _stage = Stage.End;
                return true;
            case (Stage.Items, JsonTokenType.StartObject):
                return TryTakeItem(ref reader, utf8);
            default:
                throw new JsonException("a JSON object is expected");
        }
    }

    private bool TryBeginItems(ref Utf8JsonReader reader)
    {
        if (!reader.Read())
        {
            return false;
        }

        _stage = reader.TokenType switch
        {
            JsonTokenType.StartArray => Stage.Items,
            JsonTokenType.Null => Stage.Fields,
            _ => throw new JsonException("the items of a list are an array"),
        };
        return true;
    }

    private bool TryTakeField(ref Utf8JsonReader reader)
    {
        Utf8JsonReader field = reader;
        if (!reader.TrySkip())
        {
            return false;
        }

        if (field.ValueTextEquals("kind"u8))
        {
            _kind = JsonElement.ParseValue(ref field).ToString();
        }
        else if (field.ValueTextEquals("apiVersion"u8))
        {
            _apiVersion = JsonElement.ParseValue(ref field).ToString();
        }
        else if (field.ValueTextEquals("metadata"u8))
        {
            JsonElement metadata = JsonElement.ParseValue(ref field);
            (_resourceVersion, _next) = (metadata.Text("resourceVersion"), metadata.Text("continue"));
        }

        return true;
    }

    private bool TryTakeItem(ref Utf8JsonReader reader, ReadOnlySpan<byte> utf8)
    {
        int start = (int)reader.TokenStartIndex;
        bool hasKind = false;
        while (reader.Read())
        {
            if (reader.TokenType == JsonTokenType.EndObject)
            {
                Add(utf8[start..(int)reader.BytesConsumed], hasKind);
                return true;
            }

            hasKind |= reader.ValueTextEquals("kind"u8);
            if (!reader.TrySkip())
            {
                break;
            }
        }

        return false;
    }

    private void Add(ReadOnlySpan<byte> item, bool hasKind)
    {
        if (_head is null && _kind is not null && _apiVersion is not null)
        {
            CompleteItems();
        }

        if (_head is null && (!hasKind || _beforeKind.Count > 0))
        {
            _beforeKind.Enqueue((item.ToArray(), hasKind));
        }
        else if (keep(KubeObject.Sharing(hasKind ? item.ToArray() : WithHead(_head, item))) is { } kept)
        {
            _objects.Add(kept);
        }
    }

    /// <summary>Derives the items' kind from the list's, and adds the items that have waited for it.</summary>
    private void CompleteItems()
    {
        if (_kind?.EndsWith("List", StringComparison.Ordinal) != true)
        {
            throw new JsonException($"a list is expected, the server sent \"{_kind}\"");
        }

        _head = Encoding.UTF8.GetBytes(
            $"{{\"kind\":\"{JsonEncodedText.Encode(_kind[..^4])}\",\"apiVersion\":\"{JsonEncodedText.Encode(_apiVersion ?? "")}\"");
        while (_beforeKind.TryDequeue(out (byte[] Json, bool HasKind) item))
        {
            Add(item.Json, item.HasKind);
        }
    }

    private static byte[] WithHead(ReadOnlySpan<byte> head, ReadOnlySpan<byte> item)
    {
        ReadOnlySpan<byte> rest = item[1..].TrimStart(" \t\r\n"u8);
        bool empty = rest[0] == (byte)'}';
        byte[] whole = new byte[head.Length + (empty ? 0 : 1) + rest.Length];
        head.CopyTo(whole);
        int at = head.Length;
        if (!empty)
        {
            whole[at++] = (byte)',';
        }

        rest.CopyTo(whole.AsSpan(at));
        return whole;
    }
}
