using System.Collections.Concurrent;

namespace Kapell.Storage;

/// <summary>The programs and plugins whose last call from this process has hung or has failed for good.</summary>
/// <remarks><c>kapell status</c> shows them.</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class HungCalls
{
    private static readonly TimeSpan ShownFor = TimeSpan.FromMinutes(5);
    private static readonly ConcurrentDictionary<string, (string Message, long? FirstRead)> Calls = new(StringComparer.Ordinal);

    /// <summary>Records that a call has missed its deadline, or that its failure leaves the node impaired.</summary>
    public static void Report(string call, string message) => Calls[call] = (message, null);

    /// <summary>Records that the same call has succeeded.</summary>
    public static void Clear(string call) => Calls.TryRemove(call, out _);

    /// <summary>Returns the messages. A call that is not repeated is forgotten after five minutes.</summary>
    public static IReadOnlyList<string> Read(TimeProvider time)
    {
        foreach (KeyValuePair<string, (string Message, long? FirstRead)> call in Calls)
        {
            if (call.Value.FirstRead is not { } since)
            {
                Calls.TryUpdate(call.Key, (call.Value.Message, time.GetTimestamp()), call.Value);
            }
            else if (time.GetElapsedTime(since) > ShownFor)
            {
                Calls.TryRemove(call);
            }
        }

        return [.. Calls.Values.Select(static call => call.Message).Distinct().Order(StringComparer.Ordinal)];
    }
}
