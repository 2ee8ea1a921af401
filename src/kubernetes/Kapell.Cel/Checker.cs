using System.Text.Json.Nodes;
using Kapell.Cel.Functions;
using Kapell.Cel.Syntax;
using Kapell.Cel.Values;
using Kapell.Machinery;
using Kapell.Machinery.Structural;

namespace Kapell.Cel;

/// <summary>
/// The type checker: finds undeclared names and fields at compile time. Where the schemas give no type, the check is left to the
/// evaluation.
/// </summary>
internal sealed class Checker(string text, IReadOnlyDictionary<string, CelDeclaration> variables)
{
    private const StructuralSchema? Unknown = null;
    private static readonly StructuralSchema Truth = Plain("boolean");
    private static readonly StructuralSchema Whole = Plain("integer");
    private static readonly StructuralSchema Real = Plain("number");
    private static readonly StructuralSchema Words = Plain("string");
    private readonly List<(string Name, StructuralSchema? Schema)> _bound = [];

    /// <summary>True to check the operands of arithmetic too.</summary>
    public bool IsStrict { get; init; }

    /// <returns>The schema of the expression's value; null if it is unknown.</returns>
    public StructuralSchema? Check(Expression expression)
    {
        switch (expression)
        {
            case Literal literal:
                return Of(literal.Value);
            case Name name:
                return Find(name);
            case Select select when TypeNames.Of(select) is not null:
                return Unknown;
            case Select select:
                StructuralSchema? field = Field(select, Check(select.Operand));
                return select.Test ? Truth : field;
            case Syntax.Index index:
                Check(index.Key);
                return Check(index.Operand) is { } of ? of.Items ?? of.AdditionalProperties : Unknown;
            case Logic logic:
                Check(logic.Left);
                Check(logic.Right);
                return Truth;
            case Conditional conditional:
                Check(conditional.Condition);
                StructuralSchema? then = Check(conditional.Then);
                return Check(conditional.Else) is { } other && ReferenceEquals(other, then) ? then : Unknown;
            case ListOf list:
                list.Items.ToList().ForEach(i => Check(i.Value));
                return Unknown;
            case MapOf map:
                map.Entries.ToList().ForEach(e => (Check(e.Key), Check(e.Value)).ToString());
                return Unknown;
            case Bind bind:
                return Within([(bind.Variable, Check(bind.Value))], () => Check(bind.Body));
            case Loop loop:
                return Over(loop, Check(loop.Over));
            case Call call:
                return Function(call);
            default:
                return Unknown;
        }
    }

    private StructuralSchema? Find(Name name)
    {
        int at = _bound.FindLastIndex(b => b.Name == name.Text);
        return at >= 0 ? _bound[at].Schema
            : variables.TryGetValue(name.Text, out CelDeclaration? known) ? known.Schema
            : CelTypes.Known.ContainsKey(name.Text) ? Unknown
            : throw new Lexer(text).Fault(name.At, $"undeclared reference to '{name.Text}' (in container '')");
    }

    private StructuralSchema? Field(Select select, StructuralSchema? of)
    {
        if (of is null || of.PreservesUnknown || of.AllowsAnyProperty || of.IsEmbedded || of.Type.Length == 0)
        {
            return Unknown;
        }

        return of.AdditionalProperties ?? of.Properties.GetValueOrDefault(JsonValues.Unescape(select.Field))
            ?? throw new Lexer(text).Fault(select.At, $"undefined field '{select.Field}'");
    }

    private StructuralSchema? Over(Loop loop, StructuralSchema? of)
    {
        // The first loop variable is a map's key, or a list's index if there are two variables.
        StructuralSchema? item = of?.Items;
        (string, StructuralSchema?)[] names = loop.Second is null ? [(loop.First, item)]
            : [(loop.First, Unknown), (loop.Second, item ?? of?.AdditionalProperties)];
        Within(names, () =>
        {
            if (loop.Filter is not null)
            {
                Check(loop.Filter);
            }

            return Check(loop.Body);
        });
        return loop.Kind switch
        {
            LoopKind.Filter => of,
            LoopKind.All or LoopKind.Exists or LoopKind.ExistsOne => Truth,
            _ => Unknown,
        };
    }

    private StructuralSchema? Function(Call call)
    {
        bool space = call.Target is Name { Text: { } name } && Library.Namespaces.Contains(name) && !_bound.Exists(b => b.Name == name)
            && !variables.ContainsKey(name);
        if (call.Target is not null && !space)
        {
            Check(call.Target);
        }

        if (call.Function is "optMap" or "optFlatMap" && call.Arguments is [Name variable, Expression body])
        {
            return Within([(variable.Text, Unknown)], () => Check(body));
        }

        StructuralSchema?[] arguments = [.. call.Arguments.Select(Check)];
        if (call.Function is "_==_" or "_!=_" or "_<_" or "_<=_" or "_>_" or "_>=_")
        {
            Compare(call, arguments[0], arguments[1]);
            return Truth;
        }

        if (IsStrict && call.Function is "_+_" or "_-_" or "_*_" or "_/_" or "_%_"
            && (KindOf(arguments[0]), KindOf(arguments[1])) is ({ Length: > 0 } a, { Length: > 0 } b))
        {
            return a == b ? arguments[0] : throw NoOverload(call, a, b);
        }

        return call.Function is "!_" or "@in" ? Truth : Unknown;
    }

    private void Compare(Call call, StructuralSchema? left, StructuralSchema? right)
    {
        string a = KindOf(left), b = KindOf(right);
        if (a.Length > 0 && b.Length > 0 && a != b && (a is "string" or "bool" || b is "string" or "bool"))
        {
            throw NoOverload(call, a, b);
        }
    }

    private CelException NoOverload(Call call, string a, string b) =>
        new Lexer(text).Fault(call.At, $"found no matching overload for '{call.Function}' applied to '({a}, {b})'");

    /// <summary>
    /// Returns the CEL name of a scalar schema's type; empty if uncertain, as for a string whose format may make it a timestamp.
    /// </summary>
    public static string KindOf(StructuralSchema? schema) =>
        schema is null || schema.IsIntOrString || schema.Json.Text("format").Length > 0 ? "" : schema.Type switch
    {
        "string" => "string",
        "integer" => "int",
        "number" => "double",
        "boolean" => "bool",
        _ => "",
    };

    private static StructuralSchema? Of(object? value) => value switch
    {
        bool => Truth,
        long => Whole,
        double => Real,
        string => Words,
        _ => Unknown,
    };

    private static StructuralSchema Plain(string type) => StructuralSchema.Read(new JsonObject { ["type"] = type });

    private StructuralSchema? Within((string, StructuralSchema?)[] names, Func<StructuralSchema?> check)
    {
        _bound.AddRange(names);
        StructuralSchema? result = check();
        _bound.RemoveRange(_bound.Count - names.Length, names.Length);
        return result;
    }
}
