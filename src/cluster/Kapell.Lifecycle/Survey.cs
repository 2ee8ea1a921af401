using System.Globalization;

namespace Kapell.Lifecycle;

/// <summary>An entry of etcd's member list. Name and client URL are empty until the member has started.</summary>
internal sealed record StoreMember(ulong Id, string Name, bool IsLearner, string PeerUrl, string ClientUrl)
{
    /// <summary>The name, or the address of a member that has never started.</summary>
    public string Label => Name.Length > 0 ? Name : new Uri(PeerUrl).Host;
}

/// <summary>The status, member list and notes that one etcd member has returned.</summary>
/// <param name="Store">The etcd cluster id. A recovery or restore begins a store with a new one.</param>
internal sealed record MemberAnswer(string Url, string Name, ulong Store, ulong Id)
{
    public bool IsLearner { get; init; }

    public bool Leads { get; init; }

    public ulong Term { get; init; }

    public long Revision { get; init; }

    /// <summary>True if the member has served a linearizable read: it votes, has a majority, and follows the leader's log.</summary>
    public bool HasQuorum { get; init; }

    /// <summary>The member list, which is current only with a quorum. Empty for a learner, which does not serve it.</summary>
    public IReadOnlyList<StoreMember> Members { get; init; } = [];

    /// <summary>The member's copy of the <see cref="Lifecycle.Notes"/>, which is current only with a quorum.</summary>
    public required IReadOnlyDictionary<string, StoreNote> Notes { get; init; }

    /// <summary>The <see cref="Members"/> that have started.</summary>
    public IEnumerable<KnownServer> Servers =>
        Members.Where(static m => m.ClientUrl.Length > 0).Select(static m => new KnownServer(m.ClientUrl, m.Name));

    public ClusterEpoch Epoch => ClusterEpoch.Parse(Note(Lifecycle.Notes.Epoch));

    public string? Note(string name) => Notes.GetValueOrDefault(name)?.Text;

    /// <summary>The notes that begin with a prefix, by the rest of their names.</summary>
    public IEnumerable<(string Name, string Text)> NotesUnder(string prefix) =>
        Notes.Where(n => n.Key.StartsWith(prefix, StringComparison.Ordinal)).OrderBy(static n => n.Key, StringComparer.Ordinal)
            .Select(n => (n.Key[prefix.Length..], n.Value.Text));

    /// <summary>The lines of replaced stores; null also while a recovered or restored store still has the note of its source.</summary>
    public string[]? Replaced() =>
        Note(Lifecycle.Notes.Replaces)?.Split('\n') is [var writer, .. var lines] && writer == Hex(Store) ? lines : null;

    /// <summary>The servers that a store had when a recovery replaced it by this one; null if none did.</summary>
    public string[]? ServersOfReplaced(ulong store) =>
        Replaced()?.Select(static line => line.Split(' ')).FirstOrDefault(words => words[0] == Hex(store))?[1..];

    public static string Hex(ulong id) => id.ToString("x", CultureInfo.InvariantCulture);
}

/// <summary>The answers of all etcd members that this machine reaches, whichever store they belong to.</summary>
/// <param name="Own">The answer of this machine's member.</param>
internal sealed record Survey(MemberAnswer? Own, IReadOnlyList<MemberAnswer> Others)
{
    public static Survey None { get; } = new(null, []);

    /// <summary>The servers that accept connections but give no answer, such as those that refuse this machine's certificate.</summary>
    public IReadOnlyList<KnownServer> Unreadable { get; init; } = [];

    /// <summary>
    /// The servers that give no answer, and whose certificate is of a CA that this machine has never signed with. Observed only without a
    /// quorum.
    /// </summary>
    public IReadOnlyList<string> Rekeyed { get; init; } = [];

    public IEnumerable<MemberAnswer> All => Own is null ? Others : Others.Prepend(Own);

    /// <summary>Adds an answer. The name in a member list replaces the one that was saved with the address, which may have moved.</summary>
    public Survey With(MemberAnswer answer)
    {
        if (All.Any(a => a.Store == answer.Store && a.Id == answer.Id))
        {
            return this;
        }

        string? NameOf(MemberAnswer one) => All.Append(answer).Where(a => a.Store == one.Store).SelectMany(static a => a.Members)
            .FirstOrDefault(m => m.Id == one.Id && m.Name.Length > 0)?.Name;
        return this with { Others = [.. Others.Append(answer).Select(a => a with { Name = NameOf(a) ?? a.Name })] };
    }

    /// <summary>The servers that the answers name. A learner has no member list, so its start marks lead to the voters.</summary>
    public IEnumerable<KnownServer> Named(int port) => All.SelectMany(answer =>
        All.Any(a => a.Store == answer.Store && !a.IsLearner)
            ? answer.Servers
            : answer.NotesUnder(Notes.Start).Select(n => new KnownServer($"https://{StartMarks.AddressOf(n.Text)}:{port}", n.Name)));
}
