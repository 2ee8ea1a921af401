using System.Security.Cryptography;

namespace Kapell.Cluster.Servers;

/// <summary>
/// Encrypts a message to the holder of a P-256 key: an ephemeral key pair, ECDH, HKDF-SHA256, AES-256-GCM. Layout: two bytes with the
/// length of the ephemeral public key, that key (SubjectPublicKeyInfo), 16 bytes of tag, the ciphertext.
/// </summary>
internal static class SealedBox
{
    private const int KeyBytes = 32;
    private const int TagBytes = 16;
    private static readonly byte[] Nonce = new byte[12]; // constant, because each key encrypts one message

    /// <param name="context">The HKDF info. Both sides must pass the same, so that a box cannot be replayed in another context.</param>
    public static byte[] Seal(ReadOnlySpan<byte> plain, ECDiffieHellmanPublicKey recipient, ReadOnlySpan<byte> context)
    {
        using ECDiffieHellman own = ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256);
        byte[] head = own.PublicKey.ExportSubjectPublicKeyInfo();
        byte[] box = new byte[2 + head.Length + TagBytes + plain.Length];
        box[0] = (byte)(head.Length >> 8);
        box[1] = (byte)head.Length;
        head.CopyTo(box, 2);
        using AesGcm cipher = new(KeyOf(own, recipient, head, context), TagBytes);
        cipher.Encrypt(Nonce, plain, box.AsSpan(2 + head.Length + TagBytes), box.AsSpan(2 + head.Length, TagBytes));
        return box;
    }

    /// <exception cref="CryptographicException">The box is damaged, or it is for another key or context.</exception>
    public static byte[] Open(ReadOnlySpan<byte> box, ECDiffieHellman recipient, ReadOnlySpan<byte> context)
    {
        int length = box.Length < 2 ? 0 : (box[0] << 8) | box[1];
        if (length == 0 || box.Length < 2 + length + TagBytes)
        {
            throw new CryptographicException("it is too short");
        }

        byte[] head = box.Slice(2, length).ToArray();
        using ECDiffieHellman sender = ECDiffieHellman.Create();
        sender.ImportSubjectPublicKeyInfo(head, out _);
        using AesGcm cipher = new(KeyOf(recipient, sender.PublicKey, head, context), TagBytes);
        byte[] plain = new byte[box.Length - 2 - length - TagBytes];
        cipher.Decrypt(Nonce, box[(2 + length + TagBytes)..], box.Slice(2 + length, TagBytes), plain);
        return plain;
    }

    private static byte[] KeyOf(ECDiffieHellman own, ECDiffieHellmanPublicKey other, byte[] head, ReadOnlySpan<byte> context) =>
        HKDF.DeriveKey(HashAlgorithmName.SHA256, own.DeriveRawSecretAgreement(other), KeyBytes, head, context.ToArray());
}
