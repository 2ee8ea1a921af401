using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Tidy;

/// <summary>The program prints only through its <c>TerminalWriter</c>, which escapes control characters.</summary>
public sealed partial class TerminalTests
{
    private static readonly string[] Allowed =
    [
        "src/Kapell/TerminalWriter.cs",
        "src/Kapell/MemoryExhaustion.cs", // a fixed text, at a moment when a writer could not allocate
        "src/kubernetes/Kapell.ApiServer/Audit/AuditLog.cs", // --audit-log-path=- writes JSON lines for a collector, as bytes
    ];

    [Fact]
    public void No_code_writes_around_the_terminal_writer() => Assert.Empty(Repository.Files("*.cs", "src")
        .Where(static f => !Allowed.Contains(Repository.Relative(f)))
        .SelectMany(static f => Bypass().Matches(File.ReadAllText(f)).Select(m => $"{Repository.Relative(f)}: {m.Value}")));

    [GeneratedRegex(@"OpenStandard(Output|Error)|Console\.(Set(Out|Error|Cursor\w+)|\w*Color|Cursor\w+|Title|Clear|Beep)\b"
        + @"|(File\w*\.\w+|FileStream\W*(\w+ = new)?)\(""/(dev/(tty|stdout|stderr|fd/[12])|proc/self/fd/[12])"""
        + @"|\.Add(Simple|Json)?Console\(")]
    private static partial Regex Bypass();
}
