using System.Security.Cryptography;

namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>The identity provider: values are stored unencrypted.</summary>
internal sealed class IdentityProvider : IEncryptionProvider
{
    public string Prefix => "";

    public byte[] Close(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key) => value.ToArray();

    public byte[] Open(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key) => value.ToArray();
}

/// <summary>AES-GCM in upstream's layout: nonce, ciphertext, tag. The etcd key is authenticated as associated data.</summary>
internal sealed class AesGcmProvider(string name, byte[] secret) : IEncryptionProvider
{
    private const int NonceBytes = 12;
    private const int TagBytes = 16;

    public string Prefix { get; } = $"k8s:enc:aesgcm:v1:{name}:";

    public byte[] Close(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key)
    {
        byte[] sealedValue = new byte[NonceBytes + value.Length + TagBytes];
        Span<byte> nonce = sealedValue.AsSpan(0, NonceBytes);
        RandomNumberGenerator.Fill(nonce);
        using AesGcm aes = new(secret, TagBytes);
        aes.Encrypt(nonce, value, sealedValue.AsSpan(NonceBytes, value.Length), sealedValue.AsSpan(NonceBytes + value.Length), key);
        return sealedValue;
    }

    public byte[] Open(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key)
    {
        int length = value.Length - NonceBytes - TagBytes;
        if (length < 0)
        {
            throw new CryptographicException("the stored data was shorter than the required size");
        }

        byte[] plain = new byte[length];
        using AesGcm aes = new(secret, TagBytes);
        aes.Decrypt(value[..NonceBytes], value.Slice(NonceBytes, length), value[(NonceBytes + length)..], plain, key);
        return plain;
    }
}

/// <summary>
/// AES-CBC in upstream's layout: initialization vector, then the padded ciphertext. Unauthenticated: tampering is not detected.
/// </summary>
internal sealed class AesCbcProvider(string name, byte[] secret) : IEncryptionProvider
{
    private const int BlockBytes = 16;

    public string Prefix { get; } = $"k8s:enc:aescbc:v1:{name}:";

    public byte[] Close(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key)
    {
        using Aes aes = Aes.Create();
        aes.Key = secret;
        byte[] vector = RandomNumberGenerator.GetBytes(BlockBytes);
        return [.. vector, .. aes.EncryptCbc(value, vector)];
    }

    public byte[] Open(ReadOnlySpan<byte> value, ReadOnlySpan<byte> key)
    {
        if (value.Length < BlockBytes)
        {
            throw new CryptographicException("the stored data was shorter than the required size");
        }

        using Aes aes = Aes.Create();
        aes.Key = secret;
        return aes.DecryptCbc(value[BlockBytes..], value[..BlockBytes]);
    }
}
