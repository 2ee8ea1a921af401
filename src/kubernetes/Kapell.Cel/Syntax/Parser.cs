using Kapell.Cel.Values;

namespace Kapell.Cel.Syntax;

/// <summary>Parses an expression into a syntax tree. Length and depth are limited, so that no input can overflow the stack.</summary>
internal sealed class Parser
{
    private const int TextMax = 100_000;
    private const int DepthMax = 250;
    private const int StoredChainMax = 1000;
    private const string TooDeep = "expression recursion limit exceeded: 250";

    private readonly Diagnostics _diagnostics;
    private readonly Macros _macros;
    private readonly List<Token> _tokens;
    private int _at;
    private int _depth;

    private Parser(string text, Diagnostics diagnostics, Dialect dialect)
    {
        _diagnostics = diagnostics;
        _macros = new Macros(diagnostics, dialect);
        _tokens = new Lexer(text, diagnostics).All();
    }

    /// <exception cref="CelException">The text has a syntax error; the message gives its position.</exception>
    public static Expression Parse(string text, Diagnostics diagnostics, Dialect dialect)
    {
        if (CelValues.SizeOf(text) > TextMax)
        {
            throw new CelException($"the expression has {text.Length} characters; the limit is {TextMax}");
        }

        Parser parser = new(text, diagnostics, dialect);
        Expression all = parser.Ternary();
        if (parser.Now.Kind != TokenKind.End)
        {
            throw parser.Unexpected();
        }

        // Chains such as a + b + c are parsed in a loop, but the later passes recurse into them.
        if (all.Depth > StoredChainMax)
        {
            throw diagnostics.Fault(0, TooDeep);
        }

        parser.NonstandardIf(all.Depth > DepthMax, 0, TooDeep);
        return all;
    }

    /// <summary>Returns <c>a.b.c</c> for a name with plain selections; null for any other expression.</summary>
    public static string? QualifiedName(Expression node) => node switch
    {
        Name name => name.Text,
        Select { Optional: false, Test: false, Depth: < DepthMax } select when QualifiedName(select.Operand) is { } outer =>
            $"{outer}.{select.Field}",
        _ => null,
    };

    private Token Now => _tokens[_at];

    private bool IsNegativeNumber => Now is { Kind: TokenKind.Symbol, Text: "-" } && _tokens[_at + 1].Value is long or double;

    private CelException Unexpected() =>
        _diagnostics.Fault(Now.At, Now.Kind == TokenKind.End ? "Syntax error: mismatched input '<EOF>'"
            : $"Syntax error: extraneous input '{Now.Text}'");

    private bool Take(string symbol)
    {
        if (Now.Kind != TokenKind.Symbol || Now.Text != symbol)
        {
            return false;
        }

        _at++;
        return true;
    }

    private void Expect(string symbol)
    {
        if (!Take(symbol))
        {
            throw _diagnostics.Fault(Now.At, $"Syntax error: mismatched input '{Now.Text}' expecting '{symbol}'");
        }
    }

    private Expression Ternary()
    {
        if (++_depth > DepthMax)
        {
            throw _diagnostics.Fault(Now.At, TooDeep);
        }

        Expression condition = Or();
        if (Now is { Kind: TokenKind.Symbol, Text: "?" })
        {
            int at = Now.At;
            _at++;
            Expression then = Or();
            Expect(":");
            condition = new Conditional(at, condition, then, Ternary());
        }

        _depth--;
        return condition;
    }

    private Expression Or() => Terms(And, "||");

    private Expression And() => Terms(Relation, "&&");

    private Expression Terms(Func<Expression> term, string symbol)
    {
        List<Expression> terms = [term()];
        int at = Now.At;
        while (Take(symbol))
        {
            terms.Add(term());
        }

        return terms.Count == 1 ? terms[0] : new Logic(at, symbol == "&&", [.. terms]);
    }

    private Expression Relation() => Chain(Sum, "==", "!=", "<", "<=", ">", ">=", "in");

    private Expression Sum() => Chain(Product, "+", "-");

    private Expression Product() => Chain(Unary, "*", "/", "%");

    private Expression Chain(Func<Expression> part, params ReadOnlySpan<string> operators)
    {
        Expression left = part();
        while (operators.Contains(Now.Text))
        {
            Token op = _tokens[_at++];
            left = new Call(op.At, op.Text == "in" ? "@in" : $"_{op.Text}_", IsMember: false, left, part());
        }

        return left;
    }

    private Expression Unary()
    {
        Token op = Now;
        if (op.Text is not ("!" or "-") || IsNegativeNumber)
        {
            return Member();
        }

        // Repeated operators cancel each other out.
        bool isOdd = false;
        while (Take(op.Text))
        {
            isOdd = !isOdd;
        }

        return isOdd ? new Call(op.At, op.Text + "_", IsMember: false, Member()) : Member();
    }

    private Expression Member()
    {
        Expression operand = Primary();
        while (true)
        {
            int at = Now.At;
            if (Take("."))
            {
                bool optional = Take("?");
                string name = Identifier();
                operand = !optional && Now.Text == "(" ? Invocation(name, operand) : new Select(at, operand, name, optional, Test: false);
            }
            else if (Take("["))
            {
                operand = new Call(at, Take("?") ? "_[?_]" : "_[_]", IsMember: false, operand, Ternary());
                Expect("]");
            }
            else if (Now.Text == "{" && QualifiedName(operand) is { } type)
            {
                operand = Map(type);
            }
            else
            {
                return operand;
            }
        }
    }

    private string Identifier()
    {
        NonstandardIf(Now.Text == "in", Now.At, "Syntax error: extraneous input 'in'");
        return Now.Kind == TokenKind.Name ? _tokens[_at++].Text : throw Unexpected();
    }

    private Expression Primary()
    {
        int at = Now.At;
        if (Now.Kind == TokenKind.Value || IsNegativeNumber)
        {
            return new Literal(at, Value());
        }

        if (Take("("))
        {
            Expression inner = Ternary();
            Expect(")");
            return inner;
        }

        if (Take("["))
        {
            return new ListOf(at, Elements("]", optional => (Ternary(), optional)));
        }

        if (Now.Text == "{")
        {
            return Map(null);
        }

        bool hasLeadingDot = Take(".");
        string name = Identifier();
        NonstandardIf(JsonValues.IsReserved(name), at, $"reserved identifier: {name}");
        return Now.Text == "(" ? Invocation(name, null) : new Name(at, name, hasLeadingDot);
    }

    private object? Value()
    {
        bool isNegative = Take("-");
        Token token = _tokens[_at++];
        NonstandardIf(token.Value is long.MinValue && !isNegative, token.At, "invalid int literal");
        NonstandardIf(token.Value is double.PositiveInfinity, token.At, "invalid double literal");
        return token.Value switch
        {
            long whole when isNegative => unchecked(-whole),
            double real when isNegative => -real,
            var value => value,
        };
    }

    private Expression Invocation(string function, Expression? target)
    {
        int at = Now.At;
        List<Expression> arguments = target is null ? [] : [target];
        Expect("(");
        if (!Take(")"))
        {
            do
            {
                arguments.Add(Ternary());
            }
            while (Take(","));
            Expect(")");
        }

        return _macros.Expand(new Call(at, function, target is not null, [.. arguments]));
    }

    private MapOf Map(string? type)
    {
        int at = Now.At;
        Expect("{");
        return new MapOf(at, type, Elements("}", optional =>
        {
            Expression key = type is null ? Ternary() : new Literal(Now.At, JsonValues.Unescape(Identifier()));
            Expect(":");
            return (key, Ternary(), optional);
        }));
    }

    /// <param name="element">Parses an element, given whether a question mark precedes it.</param>
    private List<T> Elements<T>(string end, Func<bool, T> element)
    {
        List<T> all = [];
        bool more = !Take(",");
        while (more && Now.Text != end)
        {
            all.Add(element(Take("?")));
            more = Take(",");
        }

        Expect(end);
        return all;
    }

    private void NonstandardIf(bool condition, int at, string why)
    {
        if (condition)
        {
            _diagnostics.Nonstandard(at, why);
        }
    }
}
