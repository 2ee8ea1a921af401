using Kapell.Cel.Functions;
using Kapell.Cel.Syntax;
using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>Checks the literals of a typed tree, and folds those constants that cost nothing at run time in cel-go.</summary>
/// <param name="checksPatterns">False to leave patterns to their first use, because compiling one takes milliseconds.</param>
/// <remarks>cel-go: cel/validator.go, interpreter/decorators.go</remarks>
internal sealed class LiteralChecker(Diagnostics diagnostics, Budget budget, bool checksPatterns)
{
    private static readonly string[] Conversions =
        ["bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "type", "uint"];

    /// <param name="inFormat">True below a call of <c>format</c>, where lists and maps may mix types.</param>
    public void Run(Expression node, bool inFormat = false)
    {
        budget.Work(Budget.PerItem);
        foreach (Expression child in node.Children)
        {
            Run(child, inFormat || node is Call { Function: "format" });
        }

        try
        {
            Check(node, inFormat);
            bool folds = node is Literal or ListOf or MapOf { TypeName: null }
                || (node is Call call && Conversions.Contains(call.Function));
            if (folds && node.Children.All(static child => child.Constant is not null))
            {
                node.Constant = new Constant(Evaluation.OfConstant(node, budget));
            }
        }
        catch (CelException e) when (!budget.IsExceeded)
        {
            diagnostics.Nonstandard(node.At, node is Call call ? $"invalid {call.Function} argument: {e.Message}" : e.Message);
        }
    }

    private void Check(Expression node, bool inFormat)
    {
        switch (node)
        {
            case ListOf list when !inFormat:
                Homogeneous(list.Items);
                break;
            case MapOf { TypeName: null } map when !inFormat:
                Homogeneous(map.Entries.Select(static e => (e.Key, false)));
                Homogeneous(map.Entries.Select(static e => (e.Value, e.Optional)));
                break;
            case MapOf { TypeName: not (null or "JSONPatch") } literal:
                foreach ((Expression key, Expression value, _) in literal.Entries)
                {
                    NamedAfterPath(value, $"{literal.TypeName}.{key.Constant!.Value}");
                }

                break;
            case Call { Function: "matches" or "find" or "findAll", Arguments: [_, { Constant.Value: string pattern }, ..] }
                when checksPatterns:
                Patterns.Compile(pattern, budget);
                break;
            case Call { Function: "format", Arguments: [Literal { Value: string format }, ListOf arguments] }:
                StringFormat.Check(format, Array.ConvertAll(arguments.Children, KindsIn));
                break;
            case Name { Global: null, Type.Kind: TypeKind.Type } local: // cel-go takes any name with such a value for a type's name
                throw new CelException($"reference to undefined type: {local.Text}");
            case Call { IsIndex: true, Arguments: [_, { Constant: { Value: not (string or long or ulong or bool or double) } key }] }:
                throw new CelException($"invalid qualifier type: {CelTypes.NameOf(key.Value)}");
            case Call { Function: "@in", Overloads.Length: 1, Arguments: [_, { Constant.Value: object?[] { Length: 0 } }] }:
                node.Constant = new Constant(false);
                break;
        }
    }

    private static IEnumerable<TypeKind> KindsIn(Expression node) => node switch
    {
        ListOf or MapOf => node.Children.SelectMany(KindsIn).Prepend(node.Type.Kind),
        _ when node.Type == StaticType.Attribute => [TypeKind.Object],
        _ => [node.Type.Kind],
    };

    private void Homogeneous(IEnumerable<(Expression Value, bool Optional)> elements)
    {
        StaticType? first = null;
        foreach ((Expression value, bool optional) in elements)
        {
            StaticType type = optional && value.Type.Kind == TypeKind.Optional ? value.Type.Parameters[0] : value.Type;
            first ??= type;
            if (!first.IsSame(type))
            {
                diagnostics.Nonstandard(value.At, $"expected type '{first}' but found '{type}'");
                return;
            }
        }
    }

    private void NamedAfterPath(Expression node, string path)
    {
        if (node is not MapOf { TypeName: { } name })
        {
            Array.ForEach(node.Children, child => NamedAfterPath(child, path));
        }
        else if (name != path)
        {
            diagnostics.Error(node.At, $"type mismatch: unexpected type name \"{name}\", expected \"{path}\", "
                + "which matches field name path from root Object type");
        }
    }
}
