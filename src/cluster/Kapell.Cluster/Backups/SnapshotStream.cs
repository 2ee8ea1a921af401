using System.Security.Cryptography;
using Grpc.Core;
using Kapell.Etcd.Client;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Server.Services;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>
/// A snapshot of the store, read straight from the Snapshot call, so that it never lies unencrypted beside a backup. The stream claims to
/// be seekable, because a tar writer asks only such a stream for its length.
/// </summary>
internal sealed class SnapshotStream : OneWayStream
{
    private readonly EtcdConnections _connections;
    private readonly AsyncServerStreamingCall<SnapshotResponse> _call;
    private ReadOnlyMemory<byte> _piece;
    private long _length;
    private long _position;

    private SnapshotStream(EtcdClientOptions store, CancellationToken stopping) : base(FileAccess.Read)
    {
        _connections = new EtcdConnections(store);
        _call = new Maintenance.MaintenanceClient(_connections.Current.Channel).Snapshot(new SnapshotRequest(),
            new Metadata { { MaintenanceService.WithoutDamage, "true" } }, cancellationToken: stopping);
    }

    /// <summary>The keys whose values the snapshot lacks, because they are damaged.</summary>
    public List<string> LostKeys { get; } = [];

    public override bool CanSeek => true;

    public override long Length => _length;

    public override long Position { get => _position; set => throw new NotSupportedException(); }

    /// <summary>Returns once the store has taken the snapshot. Reads block the thread.</summary>
    public static async Task<SnapshotStream> OpenAsync(EtcdClientOptions store, CancellationToken stopping)
    {
        SnapshotStream snapshot = new(store, stopping);
        try
        {
            SnapshotResponse first = await snapshot.NextAsync();
            while (first.Version == MaintenanceService.WithoutDamage)
            {
                snapshot.LostKeys.Add(first.Blob.ToStringUtf8());
                first = await snapshot.NextAsync();
            }

            // The database is followed by its SHA-256, which remaining_bytes does not count.
            snapshot._piece = first.Blob.Memory;
            snapshot._length = first.Blob.Length + (long)first.RemainingBytes + SHA256.HashSizeInBytes;
            return snapshot;
        }
        catch
        {
            await snapshot.DisposeAsync();
            throw;
        }
    }

    /// <exception cref="IOException">The store sent more or fewer bytes than it announced, or the call broke.</exception>
    public override int Read(Span<byte> buffer)
    {
        while (_piece.IsEmpty && _position < _length)
        {
            _piece = NextAsync().GetAwaiter().GetResult().Blob.Memory;
        }

        if (_position + _piece.Length > _length)
        {
            throw new IOException("the store's snapshot is longer than announced");
        }

        int read = Math.Min(buffer.Length, _piece.Length);
        _piece.Span[..read].CopyTo(buffer);
        _piece = _piece[read..];
        _position += read;
        return read;
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _call.Dispose();
            _connections.Dispose();
        }

        base.Dispose(disposing);
    }

    private async Task<SnapshotResponse> NextAsync()
    {
        try
        {
            return await _call.ResponseStream.MoveNext(CancellationToken.None) ? _call.ResponseStream.Current
                : throw new IOException("the store's snapshot is shorter than announced");
        }
        catch (RpcException e)
        {
            throw new IOException($"the store's snapshot broke off ({e.StatusCode}) {e.Status.Detail}".TrimEnd(), e);
        }
    }
}
