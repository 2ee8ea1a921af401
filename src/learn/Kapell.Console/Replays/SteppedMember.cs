using System.Text.Json;
using Kapell.Machinery;
using Kapell.WebConsole.Quorum;

namespace Kapell.WebConsole.Replays;

/// <summary>A member's answer at <c>/debug/raft/state</c>.</summary>
/// <param name="IsSyncing">True while its write-ahead log has work, after which it may send more.</param>
/// <param name="Inbox">The messages that wait for its next step.</param>
/// <param name="Sent">The messages that it has sent since its last step began.</param>
internal sealed record SteppedMember(string Name, RaftState Raft, bool IsPaused, bool IsSyncing, IReadOnlyList<RaftMessage> Inbox,
    IReadOnlyList<RaftMessage> Sent)
{
    public bool Leads => Raft.Role == "Leader";

    /// <param name="nameOf">Returns the name of the member with an id, or null.</param>
    public static SteppedMember Of(string name, JsonElement json, Func<string, string?> nameOf)
    {
        RaftMessage Message(JsonElement m) =>
            new(m.Long("id"), m.Text("kind"), nameOf(m.Text("from")) ?? m.Text("from"), nameOf(m.Text("to")) ?? m.Text("to"));
        RaftEntry[] entries = [.. json.Items("entries").Select(static e => new RaftEntry(e.Long("index"), e.Long("term"), e.Text("text")))];
        RaftState raft = new(json.Text("role"), nameOf(json.Text("leader")), nameOf(json.Text("vote")), json.Long("term"),
            json.Long("last"), json.Long("synced"), json.Long("committed"), json.Long("applied"), json.Long("elapsed"),
            json.Long("timeout"), entries);
        return new SteppedMember(name, raft, json.Bool("isPaused"), json.Bool("isSyncing"), [.. json.Items("inbox").Select(Message)],
            [.. json.Items("sent").Select(Message)]);
    }
}
