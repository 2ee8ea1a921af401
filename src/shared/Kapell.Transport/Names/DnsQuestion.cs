namespace Kapell.Transport.Names;

/// <summary>A DNS query. <paramref name="AnswerBytesMax"/> limits the size of a UDP response; it does not apply to TCP.</summary>
internal sealed record DnsQuestion(ushort Id, string Name, DnsType Type, bool RecursionWanted, bool HasExtension, int AnswerBytesMax);

/// <summary>A DNS response: the response code and the record sections.</summary>
internal sealed record DnsAnswer(DnsCode Code, IReadOnlyList<DnsRecord> Answers)
{
    public IReadOnlyList<DnsRecord> Authority { get; init; } = [];

    public IReadOnlyList<DnsRecord> Additional { get; init; } = [];

    /// <summary>The AA flag: true for answers from the cluster's zone, false for forwarded ones.</summary>
    public bool Authoritative { get; init; }

    public static DnsAnswer Failed(DnsCode code) => new(code, []);
}
