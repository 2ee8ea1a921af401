using System.Collections.Concurrent;
using System.Net.Sockets;
using System.Text.Json;
using Kapell.Base;

namespace Kapell.Lab.Keeper;

/// <summary>Executes the commands that arrive on a lab's socket.</summary>
internal sealed class KeeperServer(ILab lab)
{
    private readonly ConcurrentDictionary<string, SemaphoreSlim> _turns = new(StringComparer.Ordinal);
    private readonly TaskCompletionSource _down = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public static Socket Listen(string folder)
    {
        Socket listener = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(new UnixDomainSocketEndPoint(KeeperClient.SocketOf(folder)));
        listener.Listen();
        return listener;
    }

    /// <summary>Serves commands until <c>down</c>. The client that sent it waits for this process to exit.</summary>
    public async Task ServeAsync(Socket listener)
    {
        while (true)
        {
            Task<Socket> next = listener.AcceptAsync();
            if (await Task.WhenAny(next, _down.Task) == _down.Task)
            {
                return;
            }

            _ = ServeOneAsync(await next);
        }
    }

    private async Task ServeOneAsync(Socket caller)
    {
        await using NetworkStream stream = new(caller, ownsSocket: true);
        using StreamReader lines = new(stream);
        try
        {
            if (await lines.ReadLineAsync() is not { } line
                || JsonSerializer.Deserialize(line, LabJson.Default.LabRequest) is not { } request)
            {
                return;
            }

            byte[] reply = JsonSerializer.SerializeToUtf8Bytes(await InTurnAsync(request), LabJson.Default.LabReply);
            await stream.WriteAsync((byte[])[.. reply, (byte)'\n']);
            if (request.Verb == "down")
            {
                _down.TrySetResult();
            }
        }
        catch (Exception e) when (e is IOException or JsonException)
        {
            // The client disconnected or sent invalid JSON.
        }
    }

    // Serialize commands per machine, not globally: a starting machine may have to wait for another that is started later.
    private async Task<LabReply> InTurnAsync(LabRequest request)
    {
        SemaphoreSlim? turn = request.Names.Count == 1 && request.Verb != "shell"
            ? _turns.GetOrAdd(request.Names[0], static _ => new SemaphoreSlim(1)) : null;
        await (turn?.WaitAsync() ?? Task.CompletedTask);
        try
        {
            return await AnswerAsync(request);
        }
        finally
        {
            turn?.Release();
        }
    }

    private async Task<LabReply> AnswerAsync(LabRequest request)
    {
        try
        {
            // Commands are not cancellable: once begun, they finish even if the client disconnects.
            CancellationToken whole = CancellationToken.None;
            string name = request.Names.Count > 0 ? request.Names[0] : "";
            return request.Verb switch
            {
                "status" => new LabReply { Facts = await lab.FactsAsync(whole) },
                "shell" => new LabReply { Shell = lab.ShellOf(request.Names.Count > 0 ? name : null) },
                "kill" => Done(await lab.KillAsync(name, whole)),
                "start" => Done(await lab.StartAsync(name, whole)),
                "freeze" => Done(await lab.FreezeAsync(name, whole)),
                "wake" => Done(await lab.WakeAsync(name, whole)),
                "cut" => Done(await lab.CutAsync(request.Names, request.OneWay, whole)),
                "delay" => Done(await lab.DelayAsync(name, request.Time, whole)),
                "heal" => Done(await lab.HealAsync(whole)),
                "wipe" => Done(await lab.WipeAsync(name, whole)),
                "readdress" => Done(await lab.ReaddressAsync(name, whole)),
                "clock" => Done(await lab.SetClockAsync(name, request.Time, whole)),
                "fill" => Done(await lab.FillAsync(name, whole)),
                "down" => new LabReply(),
                _ => new LabReply { Error = $"the lab was made by a kapell that does not know \"{request.Verb}\"",
                    NextStep = "kapell lab down, then kapell lab up" },
            };
        }
        catch (ProblemException e)
        {
            return new LabReply { Error = e.Why, NextStep = e.NextStep };
        }
    }

    private static LabReply Done(string text) => new() { Text = text };
}
