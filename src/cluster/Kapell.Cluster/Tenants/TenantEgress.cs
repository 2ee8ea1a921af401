using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Threading.Channels;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Component.Ports;
using Kapell.Core.Nodes;
using Kapell.Hosting;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tenants;

/// <summary>
/// The pod's end of <see cref="EgressRelay"/>: its way to buckets, node providers and the OIDC issuer. Webhooks and proxies do not get it.
/// A router's connection for an application comes to the same port, with the line of a <see cref="RouterPass"/>.
/// </summary>
internal sealed class TenantEgress : IDisposable
{
    private static readonly TimeSpan AnswerMax = TimeSpan.FromSeconds(30), TokenMax = TimeSpan.FromSeconds(5);
    private readonly Channel<Stream> _offers = Channel.CreateBounded<Stream>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropOldest }, static stale => stale.Dispose());
    private readonly Socket _listener = new(SocketType.Stream, ProtocolType.Tcp);
    private readonly TenantSettings _settings;
    private readonly TimeProvider _time;
    private readonly Lazy<SslServerAuthenticationOptions> _tls;

    public TenantEgress(TenantSettings settings, TimeProvider time)
    {
        (_settings, _time) = (settings, time);
        _tls = new(() => TenantTls.OfServer(settings.Keys.Token));
        _listener.Bind(new IPEndPoint(IPAddress.Parse(settings.BindAddress), settings.EgressPort));
        _listener.Listen();
        _ = AcceptAsync(); // its error reaches the readers of the offers
    }

    /// <summary>Relays a connection to a <see cref="Destination.Application"/>; null refuses all.</summary>
    public Func<string, IPEndPoint?, Stream, Task>? Applications { get; set; }

    /// <summary>A <see cref="SocketsHttpHandler.ConnectCallback"/>.</summary>
    public async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        string target = $"{context.DnsEndPoint.Host}:{context.DnsEndPoint.Port}", answer = "the manager offers no connection";
        using CancellationTokenSource late = new(AnswerMax, _time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        Stream? offer = null;
        try
        {
            offer = await _offers.Reader.ReadAsync(both.Token);
            await offer.WriteAsync(TunnelProtocol.Line(target), both.Token);
            answer = await StreamLines.ReadAsync(offer, TunnelProtocol.LineBytesMax, both.Token);
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            // The answer is thrown below.
        }

        if (answer == TunnelProtocol.Connected)
        {
            return new Tunnel(offer!);
        }

        offer?.Dispose();
        throw new IOException($"{target} cannot be reached: {answer}");
    }

    /// <param name="field">The field of the spec whose Secret has the credentials.</param>
    public IBucket OpenBucket(Uri place, string field)
    {
        try
        {
            // A role would make the pod send one of its files to a server.
            return _settings.OpenBucket(place, name => name == "KAPELL_S3_ROLE" ? null : _settings.SecretOf(field, name),
                new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false, ConnectCallback = ConnectAsync });
        }
        catch (InvalidDataException e)
        {
            throw new UpException($"spec.{field} or its Secret is wrong: {e.Message}", $"kubectl explain cluster.spec.{field}");
        }
    }

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                _ = AdmitAsync(ClusterRouter.Open(await _listener.AcceptAsync()));
            }
        }
        catch (Exception e) when (e is SocketException or IOException or ObjectDisposedException)
        {
            _offers.Writer.Complete(e);
            (_offers.Reader.TryRead(out Stream? idle) ? idle : null)?.Dispose();
        }
    }

    private async Task AdmitAsync(NetworkStream connection)
    {
        using CancellationTokenSource late = new(TokenMax, _time);
        Stream offer = connection;
        async Task<string> ReadLineAsync()
        {
            byte[] first = new byte[1];
            if (await connection.Socket.ReceiveAsync(first, SocketFlags.Peek, late.Token) > 0 && first[0] == TenantTls.HandshakeRecord)
            {
                SslStream tls = new(connection);
                offer = tls;
                await tls.AuthenticateAsServerAsync(_tls.Value, late.Token);
            }

            return await StreamLines.ReadAsync(offer, TunnelProtocol.LineBytesMax, late.Token);
        }

        Task<string> line = await Task.WhenAny(ReadLineAsync());
        string[] words = (line.IsCompletedSuccessfully ? await line : "").Split(' ');
        bool Is(string token) => CryptographicOperations.FixedTimeEquals(TunnelProtocol.Line(words[0]), TunnelProtocol.Line(token));
        bool hasToken = Is(_settings.Keys.Token);
        if (hasToken && words.Length == 1 && _offers.Writer.TryWrite(offer))
        {
            return;
        }

        await using (offer)
        {
            // A router of an earlier release has the manager's token, and names no visitor.
            if ((hasToken || Is(RouterPass.Of(_settings.Keys.Token).Token)) && words is [_, string target, ..] && Applications is { } relay)
            {
                await relay(target, words is [_, _, string text] && IPEndPoint.TryParse(text, out IPEndPoint? from) ? from : null, offer);
            }
        }
    }

    /// <summary>Hides an <see cref="SslStream"/>, for which <see cref="SocketsHttpHandler"/> would skip the TLS to the server.</summary>
    private sealed class Tunnel(Stream inner) : FlowingStream
    {
        public override bool CanRead => true;

        public override bool CanWrite => true;

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            inner.ReadAsync(buffer, cancellationToken);

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
            inner.WriteAsync(buffer, cancellationToken);

        public override int Read(byte[] buffer, int offset, int count) => inner.Read(buffer, offset, count);

        public override void Write(byte[] buffer, int offset, int count) => inner.Write(buffer, offset, count);

        public override Task FlushAsync(CancellationToken cancellationToken) => inner.FlushAsync(cancellationToken);

        protected override void Dispose(bool disposing)
        {
            inner.Dispose();
            base.Dispose(disposing);
        }
    }
}
