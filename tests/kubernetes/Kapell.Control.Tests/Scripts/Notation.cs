using System.Globalization;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Scripts;

/// <summary>
/// Translates between a script's placeholders and values that differ between runs: <c>&lt;pods/web&gt;</c> is an object's id, <c>@-30</c> a
/// time in seconds from the start of the step, <c>ROOT</c> the script's folder, and <c>$NAME</c> a macro.
/// </summary>
internal sealed partial class Notation(string folder, TimeProvider time)
{
    private readonly Dictionary<string, string> _names = []; // names by id
    private readonly Dictionary<string, string> _ids = []; // the newest id of each name

    public Dictionary<string, string> Macros { get; } = [];

    /// <summary>The start of the current step, in whole seconds like the timestamps of API objects.</summary>
    public DateTimeOffset StepStart { get; private set; }

    public int Second => (int)(time.GetUtcNow() - StepStart).TotalSeconds;

    public void BeginStep() => StepStart = DateTimeOffset.FromUnixTimeSeconds(time.GetUtcNow().ToUnixTimeSeconds());

    public void Name(string id, string name)
    {
        lock (_names)
        {
            if (_names.TryAdd(id, $"<{name}>"))
            {
                _ids[$"<{name}>"] = id;
            }
        }
    }

    /// <summary>Expands macros recursively.</summary>
    public string Expand(string line) =>
        Macro().Replace(line, m => Macros.TryGetValue(m.Groups[1].Value, out string? text) ? Expand(text) : m.Value);

    public string Read(string line) => Reference().Replace(
        Offset().Replace(line, m => KubeTime.Format(StepStart.AddSeconds(Number(m.Groups[1].Value)))),
        m => _ids.GetValueOrDefault(m.Value, m.Value)).Replace("ROOT", folder, StringComparison.Ordinal);

    public string Write(string text)
    {
        text = text.Replace(folder, "ROOT", StringComparison.Ordinal);
        lock (_names)
        {
            text = Id().Replace(text, m => _names.GetValueOrDefault(m.Value, m.Length > 16 ? "HASH" : m.Value));
        }

        text = Time().Replace(text,
            m => "@" + Math.Floor((DateTimeOffset.Parse(m.Value, CultureInfo.InvariantCulture) - StepStart).TotalSeconds)
            + m.Groups["zone"].Value);
        text = Minute().Replace(text, m => $"-(minute {(Number(m.Groups[1].Value) % (24 * 60)) - (3 * 60)})");
        return Port().Replace(text, "127.0.0.1:PORT");
    }

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    [GeneratedRegex(@"\$([A-Z]+)")]
    private static partial Regex Macro();

    [GeneratedRegex("<[^<> ]+>")]
    private static partial Regex Reference();

    [GeneratedRegex(@"@(-?\d+)")]
    private static partial Regex Offset();

    /// <summary>A uid, a digest, or the id of a simulated container.</summary>
    [GeneratedRegex(@"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32,}|\b0{12}[0-9a-f]{4}\b")]
    private static partial Regex Id();

    [GeneratedRegex(@"20\d\d-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|(?<zone>\+\d\d:\d\d))|\w{3}, \d\d \w{3} 20\d\d [\d:]{8} GMT")]
    private static partial Regex Time();

    /// <summary>Matches the suffix in the name of a CronJob's Job, which is shown as minutes after 03:00.</summary>
    [GeneratedRegex(@"-(\d{8})\b")]
    private static partial Regex Minute();

    [GeneratedRegex(@"127\.0\.0\.1:\d{5}")]
    private static partial Regex Port();
}
