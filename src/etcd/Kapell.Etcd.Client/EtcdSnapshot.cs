namespace Kapell.Etcd.Client;

/// <summary>All keys below a prefix at one revision of the store. Immutable; it holds all of a transaction or none of it.</summary>
/// <param name="Entries">The entries by their whole key, decoded as UTF-8, in ordinal order.</param>
/// <param name="Revision">The revision of the store that the entries show.</param>
public sealed record EtcdSnapshot(IReadOnlyDictionary<string, EtcdEntry> Entries, long Revision);
