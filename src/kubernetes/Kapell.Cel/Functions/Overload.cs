using Kapell.Cel.Costs;
using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>One row of the function table: a signature with its implementation and its cost.</summary>
internal sealed class Overload
{
    private readonly StaticType[] _parameters;
    private readonly StaticType _result;

    /// <param name="signature">As <c>size(list(T)) int</c>. A leading dot makes the first parameter the target of a member call.</param>
    /// <param name="cost">Null for a cost of 1.</param>
    public Overload(string signature, Func<Arguments, object?> run, CallCost? cost = null)
    {
        int open = signature.IndexOf('('), close = signature.IndexOf(") ", StringComparison.Ordinal);
        IsMember = signature[0] == '.';
        Function = signature[..open].TrimStart('.');
        _parameters = StaticType.ParseList(signature[(open + 1)..close]);
        _result = StaticType.Parse(signature[(close + 2)..]);
        (Run, Cost) = (run, cost ?? CallCost.One);
    }

    public string Function { get; }

    public bool IsMember { get; }

    public int Arity => _parameters.Length;

    public Func<Arguments, object?> Run { get; }

    public CallCost Cost { get; }

    /// <summary>True if a new expression may not use the overload.</summary>
    public bool IsStoredOnly { get; init; }

    /// <summary>Returns the signature with a new type variable for each type parameter.</summary>
    public (StaticType[] Parameters, StaticType Result) Instantiate()
    {
        if (!_result.HasVariables && !Array.Exists(_parameters, static p => p.HasVariables))
        {
            return (_parameters, _result);
        }

        Dictionary<string, StaticType> variables = [];
        StaticType Variable(StaticType parameter) =>
            variables[parameter.Name!] = variables.GetValueOrDefault(parameter.Name!) ?? Unifier.NewVariable();
        return (Array.ConvertAll(_parameters, p => p.ReplaceVariables(Variable)), _result.ReplaceVariables(Variable));
    }

    public bool Accepts(object?[] values)
    {
        for (int i = 0; i < values.Length; i++)
        {
            if (!_parameters[i].Accepts(values[i]))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>True if some values of these types pass <see cref="Accepts"/>.</summary>
    public bool MayAccept(StaticType[] types) => _parameters.Zip(types).All(static p => p.First.IsUnknown || p.Second.IsUnknown
        || p.First.Kind == (p.Second.Kind == TypeKind.Object ? TypeKind.Map : p.Second.Kind));
}
