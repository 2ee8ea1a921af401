using Kapell.Cel.Syntax;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>
/// Estimates the worst-case cost of a function call and the size of its result. The numbers must equal upstream's, because they decide
/// which rules a CRD may have.
/// </summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/library/cost.go; cel-go: checker/cost.go</remarks>
internal sealed class CallCosts(Func<string[], Size?> sizeAt)
{
    private const double PerCharacter = 0.1;
    private const double PerPatternCharacter = 0.25;
    private const int NamedPatternMax = 128;
    private const ulong AddressBytesMax = 16;

    /// <summary>Estimates one call, excluding the cost of evaluating its target and arguments.</summary>
    public (ulong Cost, Size? Result) Of(Call call, string name, Estimate? target, Estimate[] a) => target is null ? (name, a.Length) switch
    {
        ("url" or "jsonpatch.escapeKey", 1) => (Through(a[0]), a[0].SizeOrUnknown),
        ("cidr" or "isIP" or "isCIDR" or "ip" or "quantity" or "isQuantity" or "semver" or "isSemver" or "strings.quote", >= 1) =>
            (Through(a[0]), null),
        ("ip.isCanonical", 1) => (Through(a[0], 2), null),
        ("bytes", 1) when a[0].Type.Kind is ValueKind.String or ValueKind.Unknown => (Through(a[0]), a[0].SizeOrUnknown * new Size(1, 4)),
        ("string", 1) when a[0].Type.Kind is ValueKind.Bytes or ValueKind.Unknown => (Through(a[0]),
            new Size(a[0].SizeOrUnknown.Min / 4, a[0].SizeOrUnknown.Max)),
        ("sets.contains" or "sets.intersects", 2) => (Size.Add((a[0].SizeOrUnknown * a[1].SizeOrUnknown).Max, 1), null),
        ("sets.equivalent", 2) => (Size.Add((a[0].SizeOrUnknown * a[1].SizeOrUnknown).Cost(2), 1), null),
        ("_+_", 2) => Sum(a[0], a[1]),
        ("_==_", 2) when a[0].Type.Kind == ValueKind.Small && a[1].Type.Kind == ValueKind.Small => (1, null),
        ("_==_" or "_!=_", 2) => (Comparison(a[0], a[1]), null),
        ("_<_" or "_<=_" or "_>_" or "_>=_", 2)
            when Both(a, ValueKind.String) || Both(a, ValueKind.Bytes) => (Comparison(a[0], a[1]), null),
        ("@in", 2) when a[1].Type.Kind is ValueKind.List or ValueKind.Unknown => (a[1].SizeOrUnknown.Max, null),
        _ => (1, null),
    } : Member(call, name, target, a);

    private (ulong Cost, Size? Result) Member(Call call, string name, Estimate target, Estimate[] a)
    {
        Size size = target.SizeOrUnknown;
        switch (name, a.Length)
        {
            case ("isSorted" or "sum" or "max" or "min" or "indexOf" or "lastIndexOf", _):
                ulong item = target.Type.Element is not { } element ? 0
                    : Size.Add(1, element.Kind is ValueKind.String or ValueKind.Bytes ? Items(target).Cost(PerCharacter) : 0);
                return (target.Type.Element is null ? Through(target) : Size.Multiply(size.Max, item), null);
            case ("lowerAscii" or "upperAscii" or "substring" or "trim", _):
                return (Through(target), size);
            case ("replace", >= 2):
                return (Through(target, 2), Replaced(size, a[0].SizeOrUnknown, a[1].SizeOrUnknown));
            case ("split", _):
                return (Through(target, 2), new Size(0, call.Arguments is [_, Literal { Value: long most }] ? (ulong)most : size.Max));
            case ("join", _):
                Size separators = new(size.Min == 0 ? 0 : size.Min - 1, size.Max == 0 ? 0 : size.Max - 1);
                Size joined = (target.Type.Element is null ? default : size * Items(target))
                    + (a.Length == 0 ? default : a[0].SizeOrUnknown * separators);
                return (joined.Cost(PerCharacter), joined);
            case ("find" or "findAll", >= 1):
                return (Matching(size, a[0]), new Size(0, size.Max));
            case ("matches", 1):
                return (Matching(size, a[0]), null);
            case ("contains", 1):
                return (Size.Multiply(Through(target), Through(a[0])), null);
            case ("startsWith" or "endsWith", 1):
                return (Through(a[0]), null);
            case ("format", 1):
                return (Through(target), null);
            case ("validate", 1):
                return (Size.Scale(Through(a[0]), NamedPatternMax * PerPatternCharacter), null);
            case ("containsIP" or "containsCIDR", 1):
                ulong bytes = new Size(0, 2 * AddressBytesMax).Cost(PerCharacter)
                    + (name == "containsIP" ? 0 : new Size(0, AddressBytesMax).Cost(PerCharacter) + 1);
                return (Size.Add(bytes, a[0].Type.Kind is ValueKind.String or ValueKind.Unknown ? Through(a[0]) : 0), null);
            default:
                return (1, null);
        }
    }

    private static ulong Through(Estimate text, int times = 1) => text.SizeOrUnknown.Cost(times * PerCharacter);

    private static bool Both(Estimate[] a, ValueKind kind) => a.All(e => e.Type.Kind == kind || e.Type.Kind == ValueKind.Unknown);

    private static ulong Comparison(Estimate a, Estimate b) => Size.Scale(Math.Min(a.SizeOrUnknown.Max, b.SizeOrUnknown.Max), PerCharacter);

    // Add 1 to the string's size, because matching costs something even for an empty string.
    private static ulong Matching(Size text, Estimate pattern) =>
        Size.Multiply((text + new Size(1, 1)).Cost(PerCharacter), pattern.SizeOrUnknown.Cost(PerPatternCharacter));

    private static (ulong Cost, Size? Result) Sum(Estimate a, Estimate b)
    {
        Estimate[] both = [a, b];
        Size sum = a.SizeOrUnknown + b.SizeOrUnknown;
        ulong least = both.Any(static e => e.Type.Kind == ValueKind.Unknown) ? 1u : 0;
        return Both(both, ValueKind.String) || Both(both, ValueKind.Bytes) ? (Math.Max(least, sum.Cost(PerCharacter)), sum)
            : (1, Both(both, ValueKind.List) ? sum : null);
    }

    private static Size Replaced(Size text, Size old, Size made)
    {
        (ulong most, ulong kept) = old.Min == 0 ? (Size.Add(text.Max, 1), text.Max) : made.Max <= old.Min ? (0, text.Max)
            : (Size.Scale(text.Max, 1.0 / old.Min), 0UL);
        (ulong least, ulong left) = old.Max == 0 ? (Size.Add(text.Min, 1), text.Min) : old.Max <= made.Min ? (0, text.Min)
            : (Size.Scale(text.Min, 1.0 / old.Max), 0UL);
        return (new Size(least, most) * made) + new Size(left, kept);
    }

    private Size Items(Estimate list) => (list.Path.Length == 0 ? null : sizeAt([.. list.Path, "@items"])) ?? Size.Unknown;
}
