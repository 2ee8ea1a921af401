using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Fuzz.Inputs;
using Kapell.Machinery.Structural;

namespace Kapell.Fuzz.Targets;

/// <summary>Fuzzes CEL's parser and type checker, and estimates and runs what they accept.</summary>
internal sealed class CelTarget() : FuzzTarget("cel")
{
    private static readonly JsonNode Value = JsonNode.Parse("""{"s": "a😀", "l": [2, 1], "m": {"a": "1d"}}""")!;

    private static readonly StructuralSchema Schema = StructuralSchema.Read(JsonNode.Parse("""
        {"type": "object", "properties": {"s": {"type": "string"},
         "l": {"type": "array", "x-kubernetes-list-type": "set", "items": {"type": "integer"}},
         "m": {"type": "object", "additionalProperties": {"type": "string", "format": "duration"}}}}
        """)!.AsObject());

    private static readonly Dictionary<string, CelDeclaration> Types = new() { ["self"] = new(Schema), ["o"] = CelDeclaration.Any };

    private static readonly Dictionary<string, Func<object?>> Variables =
        new() { ["self"] = static () => JsonValues.Of(Value, Schema), ["o"] = static () => JsonValues.Of(Value) };

    private static readonly string[] Expressions =
    [
        "self.l.all(i, v, v % 2 > -i || has(o.m.a)) ? self.l + [1] == o.l : !(1u in {1u: .5e3, ?2u: optional.none()})",
        "o.l.map(x, x / 1 > 0, [x]).flatten(2)", "self.l.sortBy(x, -x).slice(0, 1).distinct().sum() + -9223372036854775808",
        "self.?m[?'a'].optMap(d, d + duration('-1.5h2ns')).orValue(null)", "cel.bind(x, [[], [{}]], x[0] + dyn(x)).first().value()",
        "(timestamp('9999-12-31T23:59:59.5+01:00') - self.m.a).getDayOfYear('-08:30')", "math.least(int('7'), double('0x1p-2'), uint(1e3))",
        """'%s %.2f %x %e'.format([[o, b'\101', type(1)], 0.125, r'\d', 1e308])""",
        """'''\u00e9'''.replace('', o.s, 2).split('', 3).join()""",
        "o.s.substring(1, 2).charAt(0).lastIndexOf('😀', 0)", "o.s.findAll('a*', 9223372036854775807).sort().min()",
        "url('https://u:p@[::1%25e]:443/a%20b?k=1#f').getQuery().transformMapEntry(k, v, {v[0]: k})",
        "quantity('1.5e3').sub(quantity('2Gi')).add(0x10).asInteger()", "cidr('10.0.0.1/8').masked().containsIP(ip('::1.2.3.4'))",
        "semver('v1.02.3-rc.1+b', true).compareTo(semver('1.0.0'))", "format.dns1123LabelPrefix().validate('-').value().size()",
        "sets.equivalent(lists.range(3), optional.unwrap([o.l.last()])) // comment",
    ];

    private static readonly ILookup<int, string> Tokens = Expressions.SelectMany(Split).Distinct().ToLookup(ClassOf);

    public override IReadOnlyList<byte[]> Corpus { get; } = [.. Expressions.Select(Encoding.UTF8.GetBytes)];

    // An evaluation may do 128 MiB of work, and leaves garbage besides.
    public override long AllocatedMax(int inputBytes) => 1L << 30;

    /// <summary>Mostly replaces a token by a similar one or by an expression, since few changed bytes pass the parser.</summary>
    public override byte[] Mutate(Mutator mutator, byte[] input)
    {
        string[] tokens = Split(Encoding.UTF8.GetString(input));
        if (tokens.Length == 0 || mutator.Prng.Chance(0.3))
        {
            return base.Mutate(mutator, input);
        }

        int at = mutator.Prng.NextInt(0, tokens.Length);
        string[] choices = mutator.Prng.Chance(0.2) ? [.. Expressions.Select(static e => $"dyn({e})")] : [.. Tokens[ClassOf(tokens[at])]];
        tokens[at] = choices[mutator.Prng.NextInt(0, choices.Length)];
        return Encoding.UTF8.GetBytes(string.Join(' ', tokens));
    }

    public override bool Run(byte[] input)
    {
        string text = Encoding.UTF8.GetString(input);
        try
        {
            _ = CelProgram.FindTypeError(text, Types);
            CelProgram program = CelProgram.Compile(text, Types);
            program.EstimateCost(CostScope.Of(Schema)!);
            JsonValues.ToJson(program.Run(Variables, CelProgram.CallCostMax, out _));
            return true;
        }
        catch (CelException)
        {
            return false;
        }
    }

    private static string[] Split(string text) =>
        [.. Regex.Matches(text, @"[br]?('[^']*')+|\.?\d[\w.]*|\w+|[=!<>|&/]+|\S").Select(static token => token.Value)];

    private static int ClassOf(string token) => token switch
    {
        [.., '\''] or [>= '0' and <= '9', ..] => 0,
        [>= 'a' and <= 'z', ..] => 1,
        _ => 2,
    };
}
