using System.Security.Cryptography;
using Kapell.Storage;

namespace Kapell.Cluster.Restic;

/// <summary>Encrypts blobs of one kind into packs. A pack appears whole or not at all, and the index forgets an unfinished one.</summary>
/// <param name="name">The name of the unfinished pack.</param>
/// <param name="reserve">The free bytes below which no pack is begun.</param>
internal sealed class PackWriter(Repository repository, BlobIndex index, string name, long reserve) : IDisposable
{
    private const int PackBytes = 16 << 20, BlobsMax = 8000;
    private readonly byte[] _piece = new byte[64 << 10];
    private readonly List<PackedBlob> _blobs = [];
    private Draft? _draft;

    /// <param name="stored">The blob's bytes, from the position to the end.</param>
    /// <param name="unpacked">See <see cref="PackedBlob.Unpacked"/>.</param>
    /// <exception cref="IOException">The disk is short of room. The writer is then unusable.</exception>
    public void Add(BlobKey key, Stream stored, int unpacked)
    {
        Draft draft = _draft ??= Begin();
        long offset = draft.Length;
        byte[] nonce = RandomNumberGenerator.GetBytes(ResticKey.NonceBytes);
        draft.Write(nonce);
        repository.Key.Begin(nonce);
        for (int count; (count = stored.ReadAtLeast(_piece, _piece.Length, throwOnEndOfStream: false)) > 0;)
        {
            repository.Key.Encrypt(_piece.AsSpan(0, count));
            draft.Write(_piece.AsSpan(0, count));
        }

        draft.Write(repository.Key.Tag());
        _blobs.Add(new PackedBlob(key, offset, checked((int)(draft.Length - offset)), unpacked));
        index.Add(draft.Number, _blobs[^1]);
        if (draft.Length >= PackBytes || _blobs.Count == BlobsMax)
        {
            Flush();
        }
    }

    public void Flush()
    {
        if (_draft is not { } draft)
        {
            return;
        }

        draft.Write(PackHeader.Encode(_blobs, repository.Key));
        BlobId id = draft.Commit();
        repository.AddPack(draft.Path, id);
        index.Finish(draft.Number, id);
        _draft = null;
        draft.Dispose();
        _blobs.Clear();
    }

    public void Dispose()
    {
        if (_draft is { } draft)
        {
            index.Discard(draft.Number);
            draft.Dispose();
        }
    }

    private Draft Begin()
    {
        if (new DriveInfo(repository.Folder).AvailableFreeSpace < reserve)
        {
            throw new IOException($"it would leave less than {reserve >> 20} MiB on the disk of {repository.Folder}");
        }

        return new Draft(Path.Combine(repository.Scratch, name), index.Begin());
    }

    private sealed class Draft : IDisposable
    {
        private readonly FileDraft _file;
        private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        private byte[] _buffer = new byte[256 << 10], _hashed = new byte[256 << 10];
        private Task _hashing = Task.CompletedTask; // of _hashed, on another thread
        private int _buffered;

        public Draft(string path, int number) => (_file, Path, Number) = (new FileDraft(path), path, number);

        public string Path { get; }

        public int Number { get; }

        public long Length { get; private set; }

        public void Write(ReadOnlySpan<byte> bytes)
        {
            Length += bytes.Length;
            while (!bytes.IsEmpty)
            {
                int count = Math.Min(bytes.Length, _buffer.Length - _buffered);
                bytes[..count].CopyTo(_buffer.AsSpan(_buffered));
                bytes = bytes[count..];
                if ((_buffered += count) == _buffer.Length)
                {
                    Drain();
                }
            }
        }

        public BlobId Commit()
        {
            Drain();
            _file.Commit();
            _hashing.GetAwaiter().GetResult();
            return BlobId.From(_hash.GetHashAndReset());
        }

        public void Dispose()
        {
            _file.Dispose();
            _hashing.GetAwaiter().GetResult();
            _hash.Dispose();
        }

        private void Drain()
        {
            _hashing.GetAwaiter().GetResult();
            (byte[] full, int count) = (_buffer, _buffered);
            (_buffer, _hashed, _buffered) = (_hashed, full, 0);
            _hashing = Task.Run(() => _hash.AppendData(full, 0, count));
            _file.Stream.Write(full, 0, count);
        }
    }
}
