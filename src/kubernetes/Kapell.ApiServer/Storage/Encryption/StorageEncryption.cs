using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Kapell.ApiServer.Registry;

namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>Encrypts and decrypts stored values according to the encryption configuration.</summary>
internal sealed class StorageEncryption
{
    private readonly EncryptionRules _rules;
    private readonly (byte[] Prefix, IEncryptionProvider Seal)[] _all;
    private readonly Dictionary<string, (string Group, string Plural)> _builtin;
    private readonly ConcurrentDictionary<string, IReadOnlyList<IEncryptionProvider>> _byStorageKey = new(StringComparer.Ordinal);

    public StorageEncryption(EncryptionRules rules, IEnumerable<ResourceDefinition> builtin)
    {
        _rules = rules;
        _all = [.. rules.All.Where(static s => s.Prefix.Length > 0).DistinctBy(static s => s.Prefix)
            .Select(static s => (Encoding.UTF8.GetBytes(s.Prefix), s))];
        _builtin = builtin.DistinctBy(static d => d.StorageKey).ToDictionary(static d => d.StorageKey, static d => (d.Group, d.Plural),
            StringComparer.Ordinal);
    }

    private static ReadOnlySpan<byte> Mark => "k8s:enc:"u8;

    /// <summary>True if a resource has an encrypting provider, also one that only reads during a migration.</summary>
    public bool Encrypts(string group, string plural) => _rules.For(group, plural).Any(static p => p.Prefix.Length > 0);

    /// <summary>Encrypts an object's JSON with the first provider of its resource. <paramref name="key"/> is the etcd key.</summary>
    public byte[] Close(string storageKey, byte[] key, byte[] value)
    {
        if (For(storageKey) is not [{ Prefix.Length: > 0 } seal, ..])
        {
            return value;
        }

        return [.. Encoding.UTF8.GetBytes(seal.Prefix), .. seal.Close(value, key)];
    }

    /// <summary>Decrypts a stored value with the provider that its prefix names.</summary>
    /// <param name="storageKey">The resource's storage key.</param>
    /// <param name="key">The etcd key.</param>
    /// <param name="value">The stored value.</param>
    /// <param name="isStale">True if the value would now be written with another provider or key.</param>
    /// <exception cref="CryptographicException">No configured key decrypts the value.</exception>
    public ReadOnlyMemory<byte> Open(string storageKey, ReadOnlySpan<byte> key, ReadOnlyMemory<byte> value, out bool isStale)
    {
        string wanted = For(storageKey) is [var first, ..] ? first.Prefix : "";
        if (!value.Span.StartsWith(Mark))
        {
            isStale = wanted.Length > 0;
            return value;
        }

        foreach ((byte[] prefix, IEncryptionProvider seal) in _all)
        {
            if (value.Span.StartsWith(prefix))
            {
                isStale = seal.Prefix != wanted || seal.IsStale(value.Span[prefix.Length..]);
                return seal.Open(value.Span[prefix.Length..], key);
            }
        }

        string name = Encoding.UTF8.GetString(value.Span[..Math.Min(value.Length, 60)]);
        string[] parts = name.Split(':');
        throw new CryptographicException(
            $"it is encrypted with the key \"{parts.ElementAtOrDefault(4)}\" ({parts[2]}), which --encryption-provider-config does not "
                + $"have");
    }

    /// <summary>Fetches the KMS key material for a resource. Must be called before <see cref="Close"/>.</summary>
    public ValueTask PrepareToCloseAsync(string storageKey, CancellationToken cancellation) =>
        For(storageKey) is [var seal, ..] ? seal.PrepareToCloseAsync(cancellation) : ValueTask.CompletedTask;

    /// <summary>Fetches the KMS key material for stored values. Must be called before <see cref="Open"/>.</summary>
    /// <param name="values">The stored values.</param>
    /// <param name="isPatient">True to wait for unavailable KMS plugins.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public async ValueTask PrepareToOpenAsync(IEnumerable<ReadOnlyMemory<byte>> values, bool isPatient, CancellationToken cancellation)
    {
        foreach (ReadOnlyMemory<byte> value in values.Where(static v => v.Span.StartsWith(Mark)))
        {
            foreach ((byte[] prefix, IEncryptionProvider seal) in _all)
            {
                if (value.Span.StartsWith(prefix))
                {
                    await seal.PrepareToOpenAsync(value[prefix.Length..], isPatient, cancellation);
                }
            }
        }
    }

    private IReadOnlyList<IEncryptionProvider> For(string storageKey) => _byStorageKey.GetOrAdd(storageKey, key =>
    {
        // The storage key of a custom resource is GROUP/PLURAL.
        int slash = key.IndexOf('/', StringComparison.Ordinal);
        (string group, string plural) = _builtin.TryGetValue(key, out (string, string) known) ? known : slash > 0
            ? (key[..slash], key[(slash + 1)..]) : ("", key);
        return _rules.For(group, plural);
    });
}
