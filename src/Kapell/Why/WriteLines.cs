using System.Globalization;
using Kapell.Story.Answers;
using Kapell.Story.Asking;

namespace Kapell.Cli.Why;

/// <summary>Formats history entries as terminal lines: time, revision, writer, object, and the most relevant fields.</summary>
internal static class WriteLines
{
    private const int LinesMax = 40;
    private const int FieldsMax = 3;

    /// <summary>Lists the gaps in an object's history, then its newest writes below a heading.</summary>
    public static IEnumerable<string> Of(WhyAnswer answer, DateTimeOffset now) =>
    [
        .. answer.IsOlder || answer.Begin is null ? (string[])[BeginOf(answer.Begin)] : [], .. answer.Gaps.Select(static g => g.Text),
        .. answer.Writes.Count == 0 ? [] : (string[])[answer.Writes.Count > LinesMax ? $"the newest {LinesMax} writes:" : "written:",
            .. Of([.. answer.Writes.TakeLast(LinesMax)], now)],
    ];

    public static string BeginOf(DateTimeOffset? begin) =>
        begin is null ? "the cluster has no history at the moment" : $"the history begins at {begin:yyyy-MM-dd HH:mm:ss}Z";

    /// <summary>Formats one line per write, with times in UTC. All lines include the date if any write is not from today.</summary>
    public static IEnumerable<string> Of(IReadOnlyList<ObjectWrite> writes, DateTimeOffset now)
    {
        string format = writes.All(w => w.At.UtcDateTime.Date == now.UtcDateTime.Date) ? "HH:mm:ss" : "yyyy-MM-dd HH:mm:ss";
        int revision = writes.Max(static w => $"r{w.Revision}".Length), author = writes.Max(static w => w.Author.Length);
        return writes.Select(w => $"  {w.At.UtcDateTime.ToString(format, CultureInfo.InvariantCulture)}  "
            + $"{("r" + w.Revision).PadRight(revision)}  {w.Author.PadRight(author)}  {Deed(w)}");
    }

    /// <summary>Describes one write, such as <c>created deployment/web</c>.</summary>
    private static string Deed(ObjectWrite write)
    {
        if (write.Message.Length > 0)
        {
            return "event " + write.Message.ReplaceLineEndings(" ");
        }

        string name = $"{write.Kind.ToLowerInvariant()}/{write.Name}";
        if (write.Deed != "changed")
        {
            return write.Deed == "there" ? $"{name} was there" : $"{write.Deed} {name}";
        }

        IReadOnlyList<FieldChange> changes = Headlines.Of(write) is { Count: > 0 } telling ? telling : write.Changes;
        string more = changes.Count > FieldsMax ? $", and {changes.Count - FieldsMax} more" : "";
        return $"{name}: {string.Join(", ", changes.Take(FieldsMax).Select(Headlines.Text)).ReplaceLineEndings(" ")}{more}";
    }
}
