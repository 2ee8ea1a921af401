using System.Buffers.Binary;
using System.Net;
using System.Text;

namespace Kapell.Transport.Names;

/// <summary>
/// Parses DNS messages (RFC 1035). Lengths are checked and compression pointers must point backwards, so no input causes a loop.
/// </summary>
internal ref struct DnsReader
{
    private const int HeaderBytes = 12;
    private const int NameBytesMax = 255;
    public const int ClassicAnswerBytes = 512;
    private const int RecordsMax = 1000;
    private readonly ReadOnlySpan<byte> _message;
    private int _at;

    private DnsReader(ReadOnlySpan<byte> message)
    {
        _message = message;
        _at = 0;
    }

    /// <exception cref="DnsFormatException">The message is not a well-formed query with one question.</exception>
    public static DnsQuestion Question(ReadOnlySpan<byte> message)
    {
        DnsReader reader = new(message);
        ushort id = reader.Number();
        ushort flags = reader.Number();
        int questions = reader.Number();
        int before = reader.Number() + reader.Number();
        int additional = reader.Number();
        if ((flags & 0x8000) != 0 || questions != 1)
        {
            throw new DnsFormatException("one question is expected");
        }

        string name = reader.Spelling();
        DnsType type = (DnsType)reader.Number();
        reader.Number();
        int answerBytes = ClassicAnswerBytes;
        bool extended = false;
        for (int i = 0; i < before + additional && i < RecordsMax; i++)
        {
            reader.Name();
            DnsType other = (DnsType)reader.Number();
            int size = reader.Number();
            reader.Skip(4);
            reader.Skip(reader.Number());
            if (other == DnsType.Opt)
            {
                // EDNS (RFC 6891): the class field of the OPT record holds the client's UDP payload size.
                extended = true;
                answerBytes = Math.Clamp(size, ClassicAnswerBytes, 4096);
            }
        }

        return new DnsQuestion(id, name.ToLowerInvariant(), type, (flags & 0x0100) != 0, extended, answerBytes) { Spelling = name };
    }

    /// <summary>Parses an upstream server's response. Malformed and obsolete records are dropped.</summary>
    /// <exception cref="DnsFormatException">The message is malformed, or is not a response with this id.</exception>
    public static (DnsAnswer Answer, bool Truncated) Answer(ReadOnlySpan<byte> message, ushort id)
    {
        DnsReader reader = new(message);
        ushort own = reader.Number();
        ushort flags = reader.Number();
        if (own != id || (flags & 0x8000) == 0)
        {
            throw new DnsFormatException("the message is not a response to the query");
        }

        int questions = reader.Number();
        int answers = reader.Number();
        int authority = reader.Number();
        reader.Number();
        for (int i = 0; i < questions; i++)
        {
            reader.Name();
            reader.Skip(4);
        }

        List<DnsRecord> found = reader.Records(answers);
        return (new DnsAnswer((DnsCode)(flags & 0xf), found) { Authority = reader.Records(authority) }, (flags & 0x0200) != 0);
    }

    private List<DnsRecord> Records(int count)
    {
        List<DnsRecord> records = [];
        for (int i = 0; i < Math.Min(count, RecordsMax); i++)
        {
            string name = Name();
            DnsType type = (DnsType)Number();
            Number();
            int seconds = (int)Math.Min((uint)((Number() << 16) | Number()), int.MaxValue);
            int length = Number();
            int end = _at + length;
            Need(length);
            if (Data(type, length) is { } data)
            {
                records.Add(new DnsRecord(name, type, seconds, data));
            }

            _at = end;
        }

        return records;
    }

    private DnsData? Data(DnsType type, int length)
    {
        switch (type)
        {
            case DnsType.A when length == 4:
            case DnsType.Aaaa when length == 16:
                return new AddressData(new IPAddress(_message.Slice(_at, length)));
            case DnsType.Cname or DnsType.Ns or DnsType.Ptr:
                return new NameData(Name());
            case DnsType.Srv:
                return new ServiceData(Number(), Number(), Number(), Name());
            case DnsType.Mx:
                return new MailData(Number(), Name());
            case DnsType.Soa:
                string server = Name();
                string contact = Name();
                uint serial = (uint)((Number() << 16) | Number());
                Skip(12);
                return new ZoneData(server, contact, serial, (uint)((Number() << 16) | Number()));
            case DnsType.A or DnsType.Aaaa:
            case (DnsType)3 or (DnsType)4 or (DnsType)7 or (DnsType)8 or (DnsType)9 or (DnsType)14:
                // An address of the wrong length, or an obsolete mail type of RFC 1035 whose names may be compressed.
                return null;
            default:
                return new OpaqueData(_message.Slice(_at, length).ToArray());
        }
    }

    private string Name() => Spelling().ToLowerInvariant();

    private string Spelling()
    {
        StringBuilder name = new();
        int at = _at;
        int lowest = _at;
        bool jumped = false;
        while (true)
        {
            int length = at < _message.Length ? _message[at] : throw new DnsFormatException("a name ends too early");
            if ((length & 0xc0) == 0xc0)
            {
                int to = at + 1 < _message.Length ? ((length & 0x3f) << 8) | _message[at + 1]
                    : throw new DnsFormatException("a name ends too early");
                _at = jumped ? _at : at + 2;
                jumped = true;
                at = to >= HeaderBytes && to < lowest ? to : throw new DnsFormatException("a name has an invalid compression pointer");
                lowest = at;
                continue;
            }

            at++;
            if (length == 0)
            {
                _at = jumped ? _at : at;
                return name.ToString();
            }

            if (length > 63 || at + length > _message.Length || name.Length + length > NameBytesMax)
            {
                throw new DnsFormatException("a name is too long");
            }

            if (name.Length > 0)
            {
                name.Append('.');
            }

            name.Append(Encoding.Latin1.GetString(_message.Slice(at, length)));
            at += length;
        }
    }

    private ushort Number()
    {
        Need(2);
        ushort value = BinaryPrimitives.ReadUInt16BigEndian(_message[_at..]);
        _at += 2;
        return value;
    }

    private void Skip(int bytes)
    {
        Need(bytes);
        _at += bytes;
    }

    private readonly void Need(int bytes)
    {
        if (_at + bytes > _message.Length)
        {
            throw new DnsFormatException("the message ends too early");
        }
    }
}
