using System.Diagnostics;
using System.Globalization;
using Kapell.Storage;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>Runs <c>etcdctl put count N</c> in the background, and keeps the last calls. Not safe for concurrent use.</summary>
internal sealed class EtcdctlWrites(SteppedStore store)
{
    private const int CallsMax = 2;
    private const string Written = LabReplays.UsualKey + "=";
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(11);

    /// <summary>etcdctl's own 5 s would run out during a pause.</summary>
    private const string LongTimeout = "--command-timeout=10m";

    private readonly Queue<(ClientCall Call, Task<string> Answer, CancellationTokenSource Abort)> _calls = new();
    private long _count = LabReplays.FirstCount - 1;

    public async Task<IReadOnlyList<ClientCall>> CallsAsync()
    {
        List<ClientCall> calls = [];
        foreach ((ClientCall call, Task<string> answer, _) in _calls)
        {
            calls.Add(answer.IsCompleted ? call with { Answer = await answer } : call);
        }

        return calls;
    }

    /// <summary>Begins a write of a number that no member's log shows yet.</summary>
    /// <returns>The text of its entry.</returns>
    public async Task<string> BeginAsync(SteppedMember member)
    {
        await TrimAsync(CallsMax - 1);
        _count = 1 + store.Members.SelectMany(static m => m.Raft.Entries).Select(CountOf).Append(_count).Max();
        string[] command = ["etcdctl", "put", LabReplays.UsualKey, $"{_count}"];
        CancellationTokenSource abort = new();
        _calls.Enqueue((new ClientCall(member.Name, string.Join(' ', command), null), RunAsync(member.Name, command, abort.Token), abort));
        return $"{Written}{_count}";
    }

    /// <summary>Forgets the oldest calls, and kills those that still wait.</summary>
    public async Task TrimAsync(int kept)
    {
        while (_calls.Count > kept)
        {
            (_, Task answer, CancellationTokenSource abort) = _calls.Dequeue();
            await abort.CancelAsync();
            await answer;
            abort.Dispose();
        }
    }

    private static long CountOf(RaftEntry entry) => entry.Text.StartsWith(Written, StringComparison.Ordinal)
        && int.TryParse(entry.Text.AsSpan(Written.Length), CultureInfo.InvariantCulture, out int count) ? count : 0;

    private async Task<string> RunAsync(string member, string[] command, CancellationToken abort)
    {
        try
        {
            // ProcessPath is not null on any supported platform.
            using Process process =
                ChildProcess.Start(Environment.ProcessPath!, ["lab", "exec", "--name", store.Facts.Name, member, .. command, LongTimeout]);
            ProcessResult result = await ChildProcess.FinishAsync(process, "", Limit, abort);
            return (result.ExitCode == 0 ? result.Output : result.Error).Trim().Split('\n')[^1];
        }
        catch (Exception e) when (e is TimeoutException or OperationCanceledException or System.ComponentModel.Win32Exception)
        {
            return e.Message;
        }
    }
}
