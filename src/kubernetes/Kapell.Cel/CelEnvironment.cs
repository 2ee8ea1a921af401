using Kapell.Cel.Syntax;
using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Cel;

/// <summary>The variables and the dialect with which the expressions of one field are compiled.</summary>
internal sealed record CelEnvironment(IReadOnlyDictionary<string, StaticType> Variables, Dialect Dialect = Dialect.Base)
{
    /// <summary>The environment of device selectors, with the size limits of a ResourceSlice.</summary>
    /// <remarks>Kubernetes: k8s.io/dynamic-resource-allocation/cel/compile.go</remarks>
    public static readonly CelEnvironment Devices = new(
        new Dictionary<string, StaticType>
        {
            ["device"] = StaticType.ObjectOf("kubernetes.DRADevice",
                ("driver", new(TypeKind.String) { ElementsMax = 63 }),
                ("allowMultipleAllocations", new(TypeKind.Bool) { ElementsMax = 1 }),
                ("attributes", DeviceMap(63, DeviceMap(32, StaticType.Attribute))),
                ("capacity", DeviceMap(63, DeviceMap(32, new(TypeKind.Quantity))))),
        },
        Dialect.DeviceSelector);

    /// <summary>Compiles a new expression, and refuses all that Kubernetes refuses.</summary>
    /// <exception cref="CelException">The expression is invalid; the message gives the position and the reason.</exception>
    public CelProgram Compile(string text)
    {
        CelProgram program = Compile(text, checksPatterns: true);
        if (program.Diagnostics.First is { } fault)
        {
            throw fault;
        }

        return program;
    }

    /// <summary>Compiles an expression that any release has accepted. A type error shows only when the evaluation reaches it.</summary>
    /// <exception cref="CelException">The expression has a syntax error.</exception>
    public CelProgram CompileStored(string text) => Compile(text, checksPatterns: false);

    /// <returns>Null if the expression has a syntax error, which <see cref="CompileStored"/> would describe.</returns>
    public CelProgram? TryCompileStored(string text)
    {
        try
        {
            return CompileStored(text);
        }
        catch (CelException)
        {
            return null;
        }
    }

    /// <returns>The first fault of a new expression with the line that it points at, as cel-go prints it; null if there is none.</returns>
    public string? FindFault(string text)
    {
        try
        {
            Compile(text);
            return null;
        }
        catch (CelException e)
        {
            return e.Message + e.Excerpt;
        }
    }

    private CelProgram Compile(string text, bool checksPatterns)
    {
        Diagnostics diagnostics = new(text);
        Budget budget = new();
        Expression root = Parser.Parse(text, diagnostics, Dialect);
        new Checker(this, diagnostics, budget).Run(root);
        new LiteralChecker(diagnostics, budget, checksPatterns).Run(root);
        return new CelProgram(text, root, diagnostics, this);
    }

    private static StaticType DeviceMap(int keyLength, StaticType value) =>
        new(TypeKind.Map, new(TypeKind.String) { ElementsMax = keyLength }, value) { ElementsMax = 32 };
}
