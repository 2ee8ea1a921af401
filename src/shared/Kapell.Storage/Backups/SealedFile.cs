using System.Buffers;
using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace Kapell.Storage.Backups;

/// <summary>
/// Encrypted files of any length. Format 1: the eight bytes <c>KAPELLS1</c>, 16 bytes of salt, then chunks: four bytes with the length of
/// the ciphertext (little-endian; the highest bit marks the last chunk), 16 bytes of tag, the ciphertext. Each chunk uses AES-256-GCM with
/// its number as the nonce and its first four bytes as additional data, so that dropping, reordering and truncation are detected. The key
/// is HKDF-SHA256 of the phrase and the salt.
/// </summary>
internal static class SealedFile
{
    /// <summary>The length of the header, which <see cref="IdOf"/> needs.</summary>
    public const int HeaderBytes = 8 + SaltBytes;

    /// <summary>The length of the header with the first chunk, which <see cref="Opens"/> needs.</summary>
    public const int HeadBytes = HeaderBytes + 4 + TagBytes + PieceBytes;

    private const int SaltBytes = 16;
    private const int TagBytes = 16;
    private const int PieceBytes = 1 << 20;
    private const uint Last = 1u << 31;

    /// <summary>The first bytes of every sealed file.</summary>
    public static ReadOnlySpan<byte> Magic => "KAPELLS1"u8;

    /// <summary>
    /// Returns a stream that encrypts into <paramref name="to"/>. The output is complete after <see cref="Stream.Dispose()"/>.
    /// </summary>
    public static Stream Write(Stream to, string phrase)
    {
        byte[] salt = RandomNumberGenerator.GetBytes(SaltBytes);
        to.Write(Magic);
        to.Write(salt);
        return new Writer(to, KeyOf(phrase, salt));
    }

    /// <exception cref="InvalidDataException">The stream does not begin with the header of this format.</exception>
    public static Stream Read(Stream from, string phrase)
    {
        byte[] head = new byte[Magic.Length + SaltBytes];
        if (from.ReadAtLeast(head, head.Length, throwOnEndOfStream: false) < head.Length
            || !head.AsSpan(0, Magic.Length).SequenceEqual(Magic))
        {
            throw new InvalidDataException("it is not a Kapell backup");
        }

        return new Reader(from, KeyOf(phrase, head[Magic.Length..]));
    }

    /// <summary>Moves a seekable stream from the start of a sealed section to its end, without authenticating it.</summary>
    /// <exception cref="EndOfStreamException">The section is cut off.</exception>
    public static void Skip(Stream file)
    {
        file.Position += HeaderBytes;
        Span<byte> head = stackalloc byte[4];
        for (uint length = 0; (length & Last) == 0; file.Position += TagBytes + (length & ~Last))
        {
            file.ReadExactly(head);
            length = BinaryPrimitives.ReadUInt32LittleEndian(head);
        }
    }

    /// <summary>Reads the first <see cref="HeadBytes"/> of a file, or all of a shorter one.</summary>
    public static byte[] HeadOf(string file)
    {
        using FileStream source = new(file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        byte[] head = new byte[Math.Min(source.Length, HeadBytes)];
        source.ReadExactly(head);
        return head;
    }

    /// <summary>The random salt in hexadecimal, which identifies a sealed file and its copies; null for other files.</summary>
    public static string? IdOf(ReadOnlySpan<byte> head) =>
        head.Length >= HeaderBytes && head.StartsWith(Magic) ? Convert.ToHexStringLower(head[Magic.Length..HeaderBytes]) : null;

    /// <summary>True if the phrase decrypts and authenticates the file's first chunk.</summary>
    public static bool Opens(byte[] head, string phrase)
    {
        try
        {
            using Stream plain = Read(new MemoryStream(head), phrase);
            return plain.Read(new byte[1]) == 1;
        }
        catch (InvalidDataException)
        {
            return false;
        }
    }

    private static AesGcm KeyOf(string phrase, byte[] salt) =>
        new(HKDF.DeriveKey(HashAlgorithmName.SHA256, Encoding.ASCII.GetBytes(phrase), 32, salt, "kapell backup"u8.ToArray()), TagBytes);

    private static byte[] NonceOf(ulong number)
    {
        byte[] nonce = new byte[12];
        BinaryPrimitives.WriteUInt64LittleEndian(nonce, number);
        return nonce;
    }

    private sealed class Writer(Stream to, AesGcm key) : OneWayStream(FileAccess.Write)
    {
        private readonly byte[] _piece = ArrayPool<byte>.Shared.Rent(PieceBytes);
        private int _filled;
        private ulong _number;
        private bool _closed;

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            while (buffer.Length > 0)
            {
                if (_filled == PieceBytes)
                {
                    Seal(0);
                }

                int count = Math.Min(buffer.Length, PieceBytes - _filled);
                buffer[..count].CopyTo(_piece.AsSpan(_filled));
                _filled += count;
                buffer = buffer[count..];
            }
        }

        protected override void Dispose(bool disposing)
        {
            if (disposing && !_closed)
            {
                _closed = true;
                Seal(Last);
                ArrayPool<byte>.Shared.Return(_piece); // the buffer holds only ciphertext, so it need not be cleared
                key.Dispose();
            }

            base.Dispose(disposing);
        }

        private void Seal(uint last)
        {
            Span<byte> head = stackalloc byte[4], tag = stackalloc byte[TagBytes];
            BinaryPrimitives.WriteUInt32LittleEndian(head, (uint)_filled | last);
            Span<byte> piece = _piece.AsSpan(0, _filled);
            key.Encrypt(NonceOf(_number++), piece, piece, tag, head);
            to.Write(head);
            to.Write(tag);
            to.Write(piece);
            _filled = 0;
        }
    }

    private sealed class Reader(Stream from, AesGcm key) : OneWayStream(FileAccess.Read)
    {
        private byte[] _piece = [];
        private int _at;
        private ulong _number;
        private bool _ended;

        public override int Read(Span<byte> buffer)
        {
            while (_at == _piece.Length)
            {
                if (_ended)
                {
                    return 0;
                }

                Open();
            }

            int count = Math.Min(buffer.Length, _piece.Length - _at);
            _piece.AsSpan(_at, count).CopyTo(buffer);
            _at += count;
            return count;
        }

        protected override void Dispose(bool disposing)
        {
            key.Dispose();
            base.Dispose(disposing);
        }

        private void Open()
        {
            byte[] head = new byte[4 + TagBytes];
            uint length = from.ReadAtLeast(head, head.Length, throwOnEndOfStream: false) == head.Length
                ? BinaryPrimitives.ReadUInt32LittleEndian(head)
                : throw new InvalidDataException("the backup is cut off");
            _ended = (length & Last) != 0;
            byte[] piece = (length & ~Last) <= PieceBytes ? new byte[length & ~Last]
                : throw new InvalidDataException("the backup is damaged");
            if (from.ReadAtLeast(piece, piece.Length, throwOnEndOfStream: false) < piece.Length)
            {
                throw new InvalidDataException("the backup is cut off");
            }

            try
            {
                key.Decrypt(NonceOf(_number), piece, head.AsSpan(4), piece, head.AsSpan(0, 4));
            }
            catch (AuthenticationTagMismatchException e)
            {
                throw new InvalidDataException(
                    _number == 0 ? "the recovery phrase is not that of this backup, or the backup is damaged" : "the backup is damaged", e);
            }

            (_piece, _at) = (piece, 0);
            _number++;
        }
    }
}
