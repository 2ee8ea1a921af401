using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging;

namespace Kapell.Control.Tests.Scripts;

/// <summary>
/// Collects the components' actions during a step. Repetitions and the order of concurrent work depend on races between watches, so the
/// output is deduplicated and sorted.
/// </summary>
internal sealed partial class Journal(Notation notation) : ILoggerFactory
{
    private const int SecondsMax = 6;
    private readonly Lock _gate = new(); // guards the fields below
    private readonly List<(string Who, string What, int Second)> _calls = [];
    private readonly List<(string Title, JsonObject Body)> _documents = [];
    private readonly List<string> _log = [];
    private readonly List<(string Title, JsonObject Body)> _shown = []; // the first document of each title

    /// <summary>Patterns of calls and log lines to omit from the output.</summary>
    public List<string> Hidden { get; } = [];

    public void Call(string who, string what)
    {
        int second = notation.Second;
        lock (_gate)
        {
            _calls.Add((who, what, second));
        }
    }

    public void Document(string title, JsonObject body)
    {
        lock (_gate)
        {
            _documents.Add((title, body));
        }
    }

    public bool HasLogged(string pattern)
    {
        lock (_gate)
        {
            return _log.Exists(l => Flow.Fits(pattern, l));
        }
    }

    /// <summary>Returns the output of the current step and starts the next.</summary>
    /// <param name="events">The step's events. Log lines that only repeat an event's message are omitted.</param>
    public List<string> Take(IReadOnlyList<(string Head, string Message)> events)
    {
        lock (_gate)
        {
            List<string> lines =
            [
                .. Calls(), .. Documents(), .. Sorted(events.Select(static e => $"! {e.Head}: {e.Message}")),
                .. Sorted(_log.Where(l => !events.Any(e => l.EndsWith(": " + e.Message, StringComparison.Ordinal)))),
            ];
            _calls.Clear();
            _documents.Clear();
            _log.Clear();
            return lines;
        }
    }

    public ILogger CreateLogger(string categoryName) => new Logger(this, categoryName);

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public void Dispose()
    {
        // The script continues after a component has stopped.
    }

    private bool IsShown(string text) => !Hidden.Exists(h => Flow.Fits(h, text));

    private IEnumerable<string> Sorted(IEnumerable<string> lines) =>
        lines.Select(notation.Write).Distinct().Where(IsShown).Order(StringComparer.Ordinal);

    private IEnumerable<string> Calls() => _calls.Select(c => (Who: notation.Write(c.Who), What: notation.Write(c.What), c.Second))
        .Where(c => IsShown($"> {c.Who}: {c.What}")).GroupBy(static c => c.Who).OrderBy(static g => g.Key, StringComparer.Ordinal)
        .Select(static who => $"> {who.Key}: " + string.Join("; ", who.GroupBy(static c => c.What, static c => c.Second)
            .OrderBy(static g => g.Min()).ThenBy(static g => g.Key, StringComparer.Ordinal)
            .Select(static g => g.Max() == 0 ? g.Key : $"{g.Key} @{string.Join(',', g.Distinct().Order().Take(SecondsMax))}")));

    /// <summary>Formats the documents: equal ones share a line, and one that resembles an earlier one is shown as a diff.</summary>
    private IEnumerable<string> Documents()
    {
        foreach (IGrouping<string, (string Title, JsonObject Body)> same in _documents
            .Select(d => (Title: notation.Write(d.Title), Body: Flow.Replace(d.Body, notation.Write)!.AsObject()))
            .Where(d => IsShown(d.Title)).OrderBy(static d => d.Title, StringComparer.Ordinal)
            .GroupBy(static d => KindOf(d.Title) + Flow.Write(d.Body)))
        {
            (string title, JsonObject body) = same.First();
            string whole = body.Count == 0 ? "" : " " + Flow.Write(body);
            string? like = _shown.Where(s => KindOf(s.Title) == KindOf(title))
                .Select(s => $" like {s.Title[(KindOf(title).Length + 1)..]} {Flow.Write(Flow.Difference(s.Body, body))}")
                .MinBy(static l => l.Length);
            yield return string.Join(',',
                [title, .. same.Select(static d => d.Title).Distinct().Skip(1).Select(t => t[(KindOf(t).Length + 1)..])])
                + (like?.Length < whole.Length * 2 / 3 ? like : whole);
            if (!_shown.Exists(s => s.Title == title))
            {
                _shown.Add((title, body));
            }
        }
    }

    private static string KindOf(string title) => title.Split('/')[0];

    [GeneratedRegex(@" \(failure \d+\)")]
    private static partial Regex FailureCount();

    private sealed class Logger(Journal journal, string category) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information && !category.StartsWith('M'); // skips Microsoft.*

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (IsEnabled(logLevel))
            {
                string text = FailureCount().Replace(formatter(state, exception), "").Split('\n')[0];
                lock (journal._gate)
                {
                    journal._log.Add($"log {category}: {text}{(exception is null ? "" : $" ({exception.Message})")}");
                }
            }
        }
    }
}
