using System.Reflection;
using Xunit;

namespace Kapell.Kube.Tests.Packages;

/// <summary>
/// Pins the packages' public names, which other programs use. A type may move to another package if the old one forwards it; an unused name
/// is marked obsolete.
/// </summary>
public sealed class PublicNameTests
{
    private const BindingFlags All =
        BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.Static | BindingFlags.FlattenHierarchy;

    /// <summary>public-names.txt has a line for each type: its package, its full name, its members.</summary>
    [Fact]
    public void No_public_name_is_lost()
    {
        using StreamReader names = new(typeof(PublicNameTests).Assembly.GetManifestResourceStream("public-names.txt")!);
        string[] lines = names.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.NotEmpty(lines);
        Assert.Empty(lines.SelectMany(static line => Lost(line.Split(' '))));
    }

    private static IEnumerable<string> Lost(string[] line) =>
        Assembly.Load(line[0]).GetType(line[1]) is { } type && (type.IsVisible || type.IsNestedFamily || type.IsNestedFamORAssem)
            ? line.Skip(2).Where(m => !Has(type, m)).Select(m => $"{line[0]}: {line[1]}.{m}")
            : [$"{line[0]}: {line[1]}"];

    private static bool Has(Type type, string member) => type.GetMember(member, All).Any(static m => m switch
    {
        MethodBase method => method.IsPublic || method.IsFamily || method.IsFamilyOrAssembly,
        FieldInfo field => field.IsPublic || field.IsFamily || field.IsFamilyOrAssembly,
        _ => false,
    });
}
