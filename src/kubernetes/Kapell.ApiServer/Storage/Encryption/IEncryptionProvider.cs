namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>An encryption provider with one key, like upstream's value.Transformer. Close encrypts, Open decrypts.</summary>
internal interface IEncryptionProvider
{
    /// <summary>The prefix of this provider's stored values, such as <c>k8s:enc:aesgcm:v1:key1:</c>; empty for identity.</summary>
    string Prefix { get; }

    /// <summary>Encrypts a value for storage.</summary>
    /// <param name="value">The object's JSON.</param>
    /// <param name="key">The etcd key, which authenticated providers bind the value to.</param>
    byte[] Close(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key);

    /// <summary>Decrypts a stored value.</summary>
    /// <param name="value">The stored value, as <see cref="Close"/> returned it.</param>
    /// <param name="key">The etcd key.</param>
    /// <exception cref="System.Security.Cryptography.CryptographicException">
    /// The value is corrupt, or was encrypted with another key or for another etcd key.
    /// </exception>
    byte[] Open(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key);

    /// <summary>True if the value was encrypted with an older key of this provider.</summary>
    bool IsStale(ReadOnlySpan<byte> value) => false;

    /// <summary>
    /// Fetches the key material for <see cref="Close"/> from a KMS plugin, if any. Errors surface in <see cref="Close"/>.
    /// </summary>
    ValueTask PrepareToCloseAsync(CancellationToken cancellation) => ValueTask.CompletedTask;

    /// <summary>Fetches the key material for <see cref="Open"/> from a KMS plugin, if any. Errors surface in <see cref="Open"/>.</summary>
    /// <param name="value">The stored value.</param>
    /// <param name="isPatient">True to wait for an unavailable plugin.</param>
    /// <param name="cancellation">Ends the wait.</param>
    ValueTask PrepareToOpenAsync(ReadOnlyMemory<byte> value, bool isPatient, CancellationToken cancellation) => ValueTask.CompletedTask;
}
