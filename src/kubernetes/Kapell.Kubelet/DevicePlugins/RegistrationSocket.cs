using System.Buffers.Binary;
using System.Net.Sockets;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Kubelet.Plugins;
using Kapell.Transport.Http2;
using Kapell.Transport.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Kubelet.DevicePlugins;

/// <summary>Serves <c>kubelet.sock</c>, whose only gRPC method registers a device plugin.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class RegistrationSocket(DevicePluginSet plugins, TimeProvider time, Action<string, Exception> failed) : IAsyncDisposable
{
    private const int HeadBytes = UnaryCall.PrefixBytes, StreamsMax = 100;
    private const string What = "registering a device plugin";
    private readonly CancellationTokenSource _stopping = new();
    private readonly Socket _listener = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
    private Task _accepting = Task.CompletedTask;

    /// <exception cref="IOException">The socket cannot be created.</exception>
    /// <exception cref="ArgumentException">The socket's path is too long.</exception>
    public void Start()
    {
        // Deleting the plugins' sockets makes them register again: each plugin watches its own.
        Directory.CreateDirectory(plugins.Folder);
        foreach (string socket in Directory.GetFiles(plugins.Folder).Where(static f => Native.IsSocket(f)))
        {
            File.Delete(socket);
        }

        try
        {
            _listener.Bind(new UnixDomainSocketEndPoint(Path.Combine(plugins.Folder, "kubelet.sock")));
            _listener.Listen();
        }
        catch (SocketException e)
        {
            throw new IOException($"{plugins.Folder}: {e.Message}", e);
        }

        _accepting = AcceptAsync(_stopping.Token);
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _accepting;
        _listener.Dispose();
        _stopping.Dispose();
    }

    private async Task AcceptAsync(CancellationToken stopping)
    {
        using SocketConnectionContextFactory transport = new(new SocketConnectionFactoryOptions(), NullLogger.Instance);
        List<Task> connections = [];
        try
        {
            while (true)
            {
                connections.Add(ServeAsync(transport, await Acceptor.NextAsync(_listener, time, stopping), stopping));
                connections.RemoveAll(static c => c.IsCompleted);
            }
        }
        catch (OperationCanceledException)
        {
            await Task.WhenAll(connections);
        }
    }

    private async Task ServeAsync(SocketConnectionContextFactory transport, Socket client, CancellationToken stopping)
    {
        List<UnaryCall> calls = [];
        IHttp2Request Begin(IHttp2Responder responder, Http2Stream stream)
        {
            calls.Add(new UnaryCall(responder, stream, body => RegisterAsync(body, stopping)));
            return calls[^1];
        }

        try
        {
            await using ConnectionContext connection = transport.Create(client);
            await using CancellationTokenRegistration stopped = stopping.Register(connection.Abort);
            await new Http2Connection(connection, new Http2Options { Begin = Begin, StreamsMax = StreamsMax }, time).RunAsync();
            await Task.WhenAll(calls.Select(static call => call.Answering));
        }
        catch (Exception e)
        {
            Report(e, stopping);
        }
    }

    private void Report(Exception e, CancellationToken stopping)
    {
        if (!stopping.IsCancellationRequested)
        {
            failed(What, e);
        }
    }

    private async Task<string?> RegisterAsync(byte[] body, CancellationToken cancellation)
    {
        try
        {
            if (body.Length < HeadBytes || body[0] != 0 || BinaryPrimitives.ReadInt32BigEndian(body.AsSpan(1)) != body.Length - HeadBytes)
            {
                throw new PluginRefusedException("this socket serves only v1beta1.Registration/Register, uncompressed");
            }

            RegisterRequest request = RegisterRequest.Parser.ParseFrom(body.AsSpan(HeadBytes));
            await plugins.AddAsync(request.ResourceName, [request.Version],
                Path.Combine(plugins.Folder, Path.GetFileName(request.Endpoint)), cancellation);
            return null;
        }
        catch (Exception e)
        {
            Report(e, cancellation);
            return e.Message;
        }
    }
}
