using System.Globalization;
using Kapell.Base;

namespace Kapell.Etcd.Server.Comparison;

/// <summary>The first difference between members, and the members that have it.</summary>
/// <param name="Key">The first key that differs; the start of the key range if the history was compacted during the search.</param>
/// <param name="Revision">The first change of that key that differs; 0 when it is not known.</param>
/// <param name="Differing">The members outside the majority of all members; empty without a majority.</param>
/// <param name="Asked">The members that were compared.</param>
internal sealed record Difference(byte[] Key, long Revision, IReadOnlyList<ulong> Differing, IReadOnlyList<ulong> Asked)
{
    private const int KeyBytesShown = 256;

    /// <summary>
    /// The member IDs to raise the alarm for. If no majority agrees, the single ID 0 stands for the whole cluster, as in etcd.
    /// </summary>
    public IReadOnlyList<ulong> Accused => Differing.Count > 0 ? Differing : [0];

    public string Place => Revision > 0
        ? string.Create(CultureInfo.InvariantCulture, $"first at key \"{Show(Key)}\", revision {Revision}")
        : $"at or after key \"{Show(Key)}\", in history that was compacted while it was looked for";

    public override string ToString() =>
        (Differing.Count == 0
            ? $"members {Ids(Asked)} have different content and no majority agrees"
            : $"member {Ids(Differing)} differs from the majority") + ", " + Place;

    /// <summary>Formats a key for display, truncating a long one.</summary>
    public static string Show(ReadOnlySpan<byte> key) => ByteText.Show(key, KeyBytesShown);

    private static string Ids(IEnumerable<ulong> ids) =>
        string.Join(", ", ids.Select(static i => i.ToString("x", CultureInfo.InvariantCulture)));
}
