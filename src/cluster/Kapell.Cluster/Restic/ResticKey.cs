using System.Buffers.Binary;
using System.Numerics;
using System.Security.Cryptography;
using Org.BouncyCastle.Crypto.Macs;
using Org.BouncyCastle.Crypto.Parameters;

namespace Kapell.Cluster.Restic;

/// <summary>
/// restic's cipher: AES-256-CTR, authenticated by Poly1305-AES. A message is a nonce, the ciphertext and a tag. Not thread-safe.
/// </summary>
internal sealed class ResticKey : IDisposable
{
    public const int Bytes = 64, NonceBytes = 16, TagBytes = 16, Overhead = NonceBytes + TagBytes;

    private const int BlockBytes = 16;
    private readonly ICryptoTransform _encryption, _authentication;
    private readonly Poly1305 _mac = new();
    private readonly byte[] _macKey = new byte[32]; // r, and the encrypted nonce
    private readonly byte[] _keystream = new byte[16 << 10];
    private UInt128 _counter;

    /// <param name="key">The 32 bytes for AES-256, then the 16 each of Poly1305's k and r.</param>
    public ResticKey(byte[] key)
    {
        (_encryption, _authentication) = (BlockCipher(key[..32]), BlockCipher(key[32..48]));
        key.AsSpan(48).CopyTo(_macKey);
    }

    public byte[] Seal(ReadOnlySpan<byte> plain)
    {
        byte[] message = [.. RandomNumberGenerator.GetBytes(NonceBytes), .. plain, .. new byte[TagBytes]];
        Begin(message.AsSpan(..NonceBytes));
        Encrypt(message.AsSpan(NonceBytes..^TagBytes));
        Tag().CopyTo(message.AsSpan(^TagBytes..));
        return message;
    }

    /// <summary>Decrypts a message in place.</summary>
    /// <exception cref="InvalidDataException">The message is damaged, or of another key.</exception>
    public Memory<byte> Open(Memory<byte> message)
    {
        Memory<byte> content = BeginWhole(message);
        Decrypt(content.Span);
        DemandTag(message.Span[^TagBytes..]);
        return content;
    }

    /// <summary>Decrypts a message in place, for a caller that compares the plaintext with an authenticated hash.</summary>
    public Memory<byte> OpenUnverified(Memory<byte> message)
    {
        Memory<byte> content = BeginWhole(message);
        ApplyKeystream(content.Span);
        return content;
    }

    /// <summary>Begins a message that comes in pieces. Only its last piece may end within a block of 16 bytes.</summary>
    public void Begin(ReadOnlySpan<byte> nonce)
    {
        _counter = BinaryPrimitives.ReadUInt128BigEndian(nonce);
        _authentication.TransformBlock(nonce.ToArray(), 0, BlockBytes, _macKey, BlockBytes);
        _mac.Init(new KeyParameter(_macKey));
    }

    public void Encrypt(Span<byte> piece)
    {
        ApplyKeystream(piece);
        _mac.BlockUpdate(piece);
    }

    /// <summary>The plaintext must not be used before <see cref="DemandTag"/>.</summary>
    public void Decrypt(Span<byte> piece)
    {
        _mac.BlockUpdate(piece);
        ApplyKeystream(piece);
    }

    public byte[] Tag()
    {
        byte[] tag = new byte[TagBytes];
        _mac.DoFinal(tag);
        return tag;
    }

    /// <inheritdoc cref="Open" path="/exception"/>
    public void DemandTag(ReadOnlySpan<byte> tag)
    {
        if (!CryptographicOperations.FixedTimeEquals(Tag(), tag))
        {
            throw new InvalidDataException("it is damaged");
        }
    }

    public void Dispose()
    {
        _encryption.Dispose();
        _authentication.Dispose();
    }

    /// <summary>Encrypts single blocks, of which counter mode is made. .NET has no such mode.</summary>
    private static ICryptoTransform BlockCipher(byte[] key)
    {
        using Aes aes = Aes.Create();
        (aes.Mode, aes.Padding, aes.Key) = (CipherMode.ECB, PaddingMode.None, key);
        return aes.CreateEncryptor();
    }

    private static void Xor(Span<byte> data, ReadOnlySpan<byte> keystream)
    {
        int at = 0;
        for (; at + Vector<byte>.Count <= data.Length; at += Vector<byte>.Count)
        {
            (new Vector<byte>(data[at..]) ^ new Vector<byte>(keystream[at..])).CopyTo(data[at..]);
        }

        for (; at < data.Length; at++)
        {
            data[at] ^= keystream[at];
        }
    }

    /// <returns>The ciphertext.</returns>
    private Memory<byte> BeginWhole(Memory<byte> message)
    {
        if (message.Length < Overhead)
        {
            throw new InvalidDataException("it is cut off");
        }

        Begin(message.Span[..NonceBytes]);
        return message[NonceBytes..^TagBytes];
    }

    private void ApplyKeystream(Span<byte> data)
    {
        while (!data.IsEmpty)
        {
            int count = Math.Min(data.Length, _keystream.Length), filled = 0;
            for (; filled < count; filled += BlockBytes)
            {
                BinaryPrimitives.WriteUInt128BigEndian(_keystream.AsSpan(filled), _counter++);
            }

            _encryption.TransformBlock(_keystream, 0, filled, _keystream, 0);
            Xor(data[..count], _keystream);
            data = data[count..];
        }
    }
}
