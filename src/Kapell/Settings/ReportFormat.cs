using System.Text.Json.Nodes;
using Kapell.Base;

namespace Kapell.Cli.Settings;

/// <summary>The flag <c>--output</c> of the commands that report.</summary>
internal sealed class ReportFormat
{
    private readonly FlagValue<string> _format;

    public ReportFormat(FlagSet flags)
    {
        _format = flags.Choice("output", "text", ["text", "json"], "The form of the report: text or json. Short: -o.");
        flags.Alias("o", "output");
    }

    public bool IsJson => _format.Value == "json";

    /// <summary>Refuses JSON for a subcommand that reports nothing.</summary>
    /// <param name="report">The subcommand that does.</param>
    public void RefuseUnless(bool reports, string report)
    {
        if (IsJson && !reports)
        {
            throw new FlagException($"--output json is only for {report}");
        }
    }

    /// <summary>Prints rows as the lines of a text, or as the <c>items</c> of a JSON object.</summary>
    public void Print<T>(TextWriter output, IEnumerable<T> rows, Func<T, string> line, Func<T, JsonObject> json)
    {
        foreach (string text in IsJson ? [new JsonObject { ["items"] = new JsonArray([.. rows.Select(json)]) }.ToJsonString()]
            : rows.Select(row => VisibleText.Line(line(row))))
        {
            output.WriteLine(text);
        }
    }
}
