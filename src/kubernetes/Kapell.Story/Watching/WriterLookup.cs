using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Watching;

/// <summary>
/// Asks an API server which users made its latest writes. Kubernetes' own API server has no such endpoint; the writer is then the most
/// recent field manager. Not safe for concurrent use.
/// </summary>
internal sealed class WriterLookup(KubeClient client)
{
    private const int TextsMax = 1000;
    private readonly Dictionary<string, string> _texts = new(StringComparer.Ordinal); // interns the few recurring strings
    private Dictionary<long, Writer> _writers = [];
    private bool _isSilent; // the server does not serve /kapell/writers

    public Writer? Find(long revision) => _writers.TryGetValue(revision, out Writer writer) ? writer : null;

    /// <summary>Reloads the writers of all revisions from <paramref name="first"/> on.</summary>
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

    /// <summary>Derives the writer from the object's most recent <c>managedFields</c> entry.</summary>
    public static Writer Of(KubeObject value)
    {
        JsonElement newest = value.Metadata.Items("managedFields").OrderBy(static f => f.Text("time"), StringComparer.Ordinal)
            .LastOrDefault();
        return Writer.Unknown with { Agent = newest.Text("manager") };
    }

    /// <summary><c>kubectl/v1.34.1 (linux/amd64) kubernetes/...</c> becomes <c>kubectl</c>.</summary>
    private static string AgentOf(string userAgent) => userAgent.Split('/', ' ')[0];
}
