using System.Buffers.Binary;
using System.Text;

namespace Kapell.Transport.Names;

/// <summary>Writes DNS messages, with name compression.</summary>
internal sealed class DnsWriter
{
    private const int PointerMax = 0x3fff, QuestionAt = 12;
    private readonly MemoryStream _out = new(512);
    private readonly Dictionary<string, int> _names = new(StringComparer.Ordinal);

    private DnsWriter()
    {
    }

    /// <param name="bytesMax">
    /// The size limit. A larger response is truncated and gets the TC flag, so that the client retries over TCP.
    /// </param>
    public static byte[] Answer(DnsQuestion question, DnsAnswer answer, int bytesMax)
    {
        int most = answer.Answers.Count;
        if (answer.Trimming is { } trimming && bytesMax == DnsReader.ClassicAnswerBytes)
        {
            most = Math.Min(most, trimming.ClassicAnswersMax);
        }

        if (most == answer.Answers.Count && Write(question, answer, truncated: false) is var whole && whole.Length <= bytesMax)
        {
            return whole;
        }

        // Additional records are optional; without them the response may fit.
        if (answer.Trimming is null || answer.Answers.Count == 1)
        {
            byte[] smaller = Write(question, answer with { Additional = [] }, truncated: false);
            if (smaller.Length <= bytesMax)
            {
                return smaller;
            }
        }

        // Some resolvers, such as musl's before 1.2.4, never retry over TCP. They get as many records as fit.
        byte[] First(int count) => Write(question, Trimmed(answer, count),
            truncated: answer.Trimming is null || count == 0 || (answer.Trimming.SetsFlag && count < answer.Answers.Count));
        int fitting = 0;
        for (int tooMany = most + 1; tooMany - fitting > 1;)
        {
            int middle = (fitting + tooMany) / 2;
            (fitting, tooMany) = First(middle).Length <= bytesMax ? (middle, tooMany) : (fitting, middle);
        }

        return First(fitting);
    }

    public static byte[] Question(ushort id, string name, DnsType type)
    {
        DnsWriter writer = new();
        foreach (int number in (int[])[id, 0x0100, 1, 0, 0, 1])
        {
            writer.Number(number);
        }

        writer.Name(name);
        writer.Number((int)type);
        writer.Number(1);
        writer.Extension();
        return writer._out.ToArray();
    }

    private static DnsAnswer Trimmed(DnsAnswer answer, int count)
    {
        DnsRecord[] kept = [.. answer.Answers.Take(count)];
        HashSet<string> targets = [.. kept.Select(static record => record.Data).OfType<ServiceData>().Select(static data => data.Target)];
        List<DnsRecord> additional = [];
        foreach (DnsRecord record in answer.Trimming is null ? [] : answer.Additional)
        {
            if (record.Type != DnsType.Txt && targets.Contains(record.Name))
            {
                additional.Add(record);
                if (record.Data is NameData alias)
                {
                    targets.Add(alias.Target);
                }
            }
        }

        return answer with { Answers = kept, Authority = [], Additional = additional };
    }

    private static byte[] Write(DnsQuestion question, DnsAnswer answer, bool truncated)
    {
        DnsWriter writer = new();
        int flags = 0x8000 | 0x0080 | (answer.Authoritative ? 0x0400 : 0) | (truncated ? 0x0200 : 0)
            | (question.RecursionWanted ? 0x0100 : 0) | (int)answer.Code;
        foreach (int number in (int[])[question.Id, flags, 1, answer.Answers.Count, answer.Authority.Count,
            answer.Additional.Count + (question.HasExtension ? 1 : 0)])
        {
            writer.Number(number);
        }

        writer.Name(question.Spelling);
        writer._names.TryAdd(question.Name, QuestionAt);
        writer.Number((int)question.Type);
        writer.Number(1);
        foreach (DnsRecord record in answer.Answers.Concat(answer.Authority).Concat(answer.Additional))
        {
            writer.Record(record);
        }

        if (question.HasExtension)
        {
            writer.Extension();
        }

        return writer._out.ToArray();
    }

    private void Record(DnsRecord record)
    {
        Name(record.Name);
        Number((int)record.Type);
        Number(1);
        Number(record.Seconds >> 16);
        Number(record.Seconds & 0xffff);
        long length = _out.Position;
        Number(0);
        Data(record.Data);
        long end = _out.Position;
        _out.Position = length;
        Number((int)(end - length - 2));
        _out.Position = end;
    }

    private void Data(DnsData data)
    {
        switch (data)
        {
            case AddressData address:
                _out.Write(address.Address.GetAddressBytes());
                break;
            case NameData name:
                Name(name.Target);
                break;
            case ServiceData service:
                Number(service.Priority);
                Number(service.Weight);
                Number(service.Port);
                Name(service.Target, compress: false); // RFC 2782 forbids name compression in SRV targets.
                break;
            case MailData mail:
                Number(mail.Preference);
                Name(mail.Exchange, compress: false);
                break;
            case OpaqueData opaque:
                _out.Write(opaque.Bytes);
                break;
            case TextData text:
                foreach (byte[] part in Encoding.Latin1.GetBytes(text.Text).Chunk(255))
                {
                    _out.WriteByte((byte)part.Length);
                    _out.Write(part);
                }

                break;
            case ZoneData zone:
                Name(zone.Server);
                Name(zone.Contact);
                (uint refresh, uint retry, uint expire) = zone.Timers;
                foreach (uint number in (uint[])[zone.Serial, refresh, retry, expire, zone.NegativeSeconds])
                {
                    Number((int)(number >> 16));
                    Number((int)(number & 0xffff));
                }

                break;
        }
    }

    private void Extension()
    {
        _out.WriteByte(0);
        foreach (int number in (int[])[(int)DnsType.Opt, 1232, 0, 0, 0])
        {
            Number(number);
        }
    }

    private void Name(string name, bool compress = true)
    {
        for (string rest = name; rest.Length > 0;)
        {
            if (compress && _names.TryGetValue(rest, out int at))
            {
                Number(0xc000 | at);
                return;
            }

            if (_out.Position <= PointerMax)
            {
                _names.TryAdd(rest, (int)_out.Position);
            }

            int dot = rest.IndexOf('.', StringComparison.Ordinal);
            byte[] label = Encoding.Latin1.GetBytes(dot < 0 ? rest : rest[..dot]);
            _out.WriteByte((byte)Math.Min(label.Length, 63));
            _out.Write(label.AsSpan(0, Math.Min(label.Length, 63)));
            rest = dot < 0 ? "" : rest[(dot + 1)..];
        }

        _out.WriteByte(0);
    }

    private void Number(int value)
    {
        Span<byte> two = stackalloc byte[2];
        BinaryPrimitives.WriteUInt16BigEndian(two, (ushort)value);
        _out.Write(two);
    }
}
