using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Watching;

/// <summary>
/// Asks the API server who made its latest writes. An upstream API server does not tell; the writer is then the manager of the fields that
/// changed last. Called by one thread.
/// </summary>
internal sealed class WriterBook(KubeClient client)
{
    private const int TextsMax = 1000;
    private readonly Dictionary<string, string> _texts = new(StringComparer.Ordinal); // few users write most of all
    private Dictionary<long, Writer> _writers = [];
    private bool _isSilent; // the server has no such path

    public Writer? Find(long revision) => _writers.TryGetValue(revision, out Writer writer) ? writer : null;

    /// <summary>Replaces the known writers by those from a revision on.</summary>
    public async Task ReadAsync(long first, CancellationToken cancellation)
    {
        if (_isSilent)
        {
            return;
        }

        try
        {
            KubeObject answer = await client.GetPathAsync($"/kapell/writers?after={first - 1}", cancellation);
            _writers = [];
            foreach (JsonElement write in answer.Root.Items("writes"))
            {
                _writers[write.Long("revision")] = new Writer(Shared(write.Text("user")), Shared(AgentOf(write.Text("agent"))),
                    Shared(write.Text("reason")),
                    (int)write.Long("milliseconds"));
            }
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            _isSilent = true;
        }
    }

    private string Shared(string text)
    {
        if (_texts.Count > TextsMax)
        {
            _texts.Clear();
        }

        return _texts.TryGetValue(text, out string? known) ? known : _texts[text] = text;
    }

    /// <summary>The writer as the object itself tells it.</summary>
    public static Writer Of(KubeObject value)
    {
        JsonElement newest = value.Metadata.Items("managedFields").OrderBy(static f => f.Text("time"), StringComparer.Ordinal)
            .LastOrDefault();
        return Writer.Unknown with { Agent = newest.Text("manager") };
    }

    /// <summary><c>kubectl/v1.34.1 (linux/amd64) kubernetes/...</c> becomes <c>kubectl</c>.</summary>
    private static string AgentOf(string userAgent) => userAgent.Split('/', ' ')[0];
}
