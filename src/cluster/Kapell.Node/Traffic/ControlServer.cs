using System.Net.Sockets;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Transport.Sockets;
using Kapell.Transport.Traffic;

namespace Kapell.Node.Traffic;

/// <summary>Answers the server and the successor of a traffic process. Only root can reach the socket.</summary>
/// <param name="identity">The answer to <see cref="ControlMessage.Identify"/>.</param>
/// <param name="alone">Called every two seconds while no server waits for news.</param>
[SupportedOSPlatform("linux")]
internal sealed class ControlServer(Socket listener, IDataPlane plane, ListeningSockets ports, string identity, Action alone,
    RefusalWatch refusals, TimeProvider time)
{
    private static readonly TimeSpan AloneEvery = TimeSpan.FromSeconds(2);
    private readonly ITimer _alone = time.CreateTimer(_ => alone(), null, AloneEvery, AloneEvery);
    private readonly SemaphoreSlim _turn = new(1); // held while the plane's ports may change, or are passed on
    private readonly CancellationTokenSource _closing = new();

    /// <summary>Completes when a successor has taken over, or the process is asked to stop. No table is being applied then.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        using CancellationTokenRegistration stop = stopping.Register(_closing.Cancel);
        try
        {
            while (true)
            {
                _ = ServeAsync(await Acceptor.NextAsync(listener, time, _closing.Token)); // handles its own errors
            }
        }
        catch (OperationCanceledException) when (_closing.IsCancellationRequested)
        {
            listener.Dispose();
            await _turn.WaitAsync(CancellationToken.None);
        }
    }

    private async Task ServeAsync(Socket socket)
    {
        using ControlConnection connection = new(socket);
        try
        {
            while (true)
            {
                (ControlMessage kind, byte[] content) = await connection.ReceiveAsync(int.MaxValue, _closing.Token);
                switch (kind)
                {
                    case ControlMessage.Identify:
                        await connection.SendAsync(ControlMessage.Done, Encoding.UTF8.GetBytes(identity), _closing.Token);
                        break;
                    case ControlMessage.Refusals:
                        await connection.SendAsync(ControlMessage.Done, refusals.Look().ToBytes(), _closing.Token);
                        break;
                    case ControlMessage.Table or ControlMessage.Sockets:
                        await AnswerInTurnAsync(connection, kind, content);
                        break;
                    case ControlMessage.News:
                        await SendNewsAsync(connection);
                        return;
                    case ControlMessage.Drain:
                        await _closing.CancelAsync();
                        await connection.SendAsync(ControlMessage.Done, [], CancellationToken.None);
                        return;
                    default:
                        await connection.SendAsync(ControlMessage.Failed, [.. "this request is unknown"u8], _closing.Token);
                        break;
                }
            }
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            // The other side has finished, or this process ends.
        }
    }

    private async Task AnswerInTurnAsync(ControlConnection connection, ControlMessage kind, byte[] table)
    {
        await _turn.WaitAsync(_closing.Token);
        try
        {
            if (kind == ControlMessage.Sockets)
            {
                SocketPassing.Send(connection.Socket, [listener, .. ports.List()]);
                return;
            }

            await connection.SendAsync(ControlMessage.Done, await plane.ApplyAsync(table, CancellationToken.None), _closing.Token);
        }
        catch (Exception e) when (kind == ControlMessage.Table && !_closing.IsCancellationRequested)
        {
            await connection.SendAsync(ControlMessage.Failed, Encoding.UTF8.GetBytes(e.Message), _closing.Token);
        }
        finally
        {
            _turn.Release();
        }
    }

    private async Task SendNewsAsync(ControlConnection connection)
    {
        using CancellationTokenSource waiting = CancellationTokenSource.CreateLinkedTokenSource(_closing.Token);
        _alone.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        Task<byte[]> news = plane.NextNewsAsync(waiting.Token);
        await Task.WhenAny(news, connection.ReceiveAsync(0, waiting.Token)); // The second ends with the server.
        await waiting.CancelAsync();
        _alone.Change(AloneEvery, AloneEvery);
        await connection.SendAsync(ControlMessage.Done, await news, _closing.Token);
    }
}
