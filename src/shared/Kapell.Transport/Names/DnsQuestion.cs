namespace Kapell.Transport.Names;

/// <summary>A DNS query. <paramref name="AnswerBytesMax"/> limits the size of a UDP response; it does not apply to TCP.</summary>
internal sealed record DnsQuestion(ushort Id, string Name, DnsType Type, bool RecursionWanted, bool HasExtension, int AnswerBytesMax)
{
    /// <summary>The name as the client wrote it. Resolvers that randomize its case expect it back unchanged.</summary>
    public string Spelling { get; init; } = Name;
}

/// <summary>Rules for a response that is too large, under which each remaining SRV record keeps its additional records.</summary>
/// <param name="ClassicAnswersMax">The most answers to a client that takes only 512 bytes.</param>
/// <param name="SetsFlag">False leaves answers out without the TC flag.</param>
internal sealed record DnsTrimming(int ClassicAnswersMax, bool SetsFlag);

/// <summary>A DNS response: the response code and the record sections.</summary>
internal sealed record DnsAnswer(DnsCode Code, IReadOnlyList<DnsRecord> Answers)
{
    public IReadOnlyList<DnsRecord> Authority { get; init; } = [];

    public IReadOnlyList<DnsRecord> Additional { get; init; } = [];

    /// <summary>The AA flag: true for answers from the cluster's zone, false for forwarded ones.</summary>
    public bool Authoritative { get; init; }

    /// <summary>Null drops all additional records of a response that is too large.</summary>
    public DnsTrimming? Trimming { get; init; }

    public static DnsAnswer Failed(DnsCode code) => new(code, []);
}
