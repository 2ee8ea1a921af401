namespace Kapell.Cel.Syntax;

/// <summary>Parses an expression into a syntax tree. Length and depth are limited, so that no input can overflow the stack.</summary>
internal sealed class Parser
{
    private const int TextMax = 100_000;
    private const int DepthMax = 250;
    private static readonly string[] Relations = ["==", "!=", "<", "<=", ">", ">="];

    private readonly Lexer _lexer;
    private readonly List<Token> _tokens;
    private int _at;
    private int _depth;

    private Parser(string text)
    {
        _lexer = new Lexer(text);
        _tokens = _lexer.All();
    }

    /// <exception cref="CelException">The text has a syntax error; the message gives its position.</exception>
    public static Expression Parse(string text)
    {
        if (text.Length > TextMax)
        {
            throw new CelException($"the expression has {text.Length} characters; the limit is {TextMax}");
        }

        Parser parser = new(text);
        Expression all = parser.Ternary();
        return parser.Now.Kind == TokenKind.End ? all : throw parser.Unexpected();
    }

    private Token Now => _tokens[_at];

    private CelException Unexpected() =>
        _lexer.Fault(Now.At, Now.Kind == TokenKind.End ? "Syntax error: mismatched input '<EOF>'"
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
            throw _lexer.Fault(Now.At, $"Syntax error: mismatched input '{Now.Text}' expecting '{symbol}'");
        }
    }

    private Expression Ternary()
    {
        if (++_depth > DepthMax)
        {
            throw _lexer.Fault(Now.At, "expression recursion limit exceeded: 250");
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

    private Expression Or()
    {
        Expression left = And();
        while (Now.At is int at && Take("||"))
        {
            left = new Logic(at, And: false, left, And());
        }

        return left;
    }

    private Expression And()
    {
        Expression left = Relation();
        while (Now.At is int at && Take("&&"))
        {
            left = new Logic(at, And: true, left, Relation());
        }

        return left;
    }

    private Expression Relation()
    {
        Expression left = Sum();
        while (true)
        {
            int at = Now.At;
            if (Now.Kind == TokenKind.Symbol && Relations.Contains(Now.Text))
            {
                string op = _tokens[_at++].Text;
                left = new Call(at, $"_{op}_", null, [left, Sum()]);
            }
            else if (Now is { Kind: TokenKind.Name, Text: "in" })
            {
                _at++;
                left = new Call(at, "@in", null, [left, Sum()]);
            }
            else
            {
                return left;
            }
        }
    }

    private Expression Sum() => Chain(Product, "+", "-");

    private Expression Product() => Chain(Unary, "*", "/", "%");

    private Expression Chain(Func<Expression> part, params ReadOnlySpan<string> operators)
    {
        Expression left = part();
        while (Now.Kind == TokenKind.Symbol && operators.Contains(Now.Text))
        {
            int at = Now.At;
            string op = _tokens[_at++].Text;
            left = new Call(at, $"_{op}_", null, [left, part()]);
        }

        return left;
    }

    private Expression Unary()
    {
        int at = Now.At;
        if (Now is { Kind: TokenKind.Symbol, Text: "!" or "-" } && ++_depth > DepthMax)
        {
            throw _lexer.Fault(at, "expression recursion limit exceeded: 250");
        }

        if (Take("!"))
        {
            Expression operand = Unary();
            _depth--;
            return new Call(at, "!_", null, [operand]);
        }

        if (Take("-"))
        {
            bool isDirect = Now.Kind != TokenKind.Symbol;
            Expression operand = Unary();
            _depth--;
            return operand switch
            {
                Literal { Value: long and not long.MinValue } l => new Literal(at, -(long)l.Value),
                Literal { Value: long.MinValue } when isDirect => operand with { At = at },
                Literal { Value: double } d => new Literal(at, -(double)d.Value),
                _ => new Call(at, "-_", null, [operand]),
            };
        }

        return Member();
    }

    private Expression Member()
    {
        Expression operand = Primary();
        while (true)
        {
            int at = Now.At;
            if (Take(".?"))
            {
                operand = new Select(at, operand, Field(), Optional: true, Test: false);
            }
            else if (Take("."))
            {
                string name = Field();
                operand = Take("(") ? Macros.Expand(new Call(at, name, operand, Arguments(")")), _lexer)
                    : new Select(at, operand, name, Optional: false, Test: false);
            }
            else if (Take("[?"))
            {
                operand = new Index(at, operand, Ternary(), Optional: true);
                Expect("]");
            }
            else if (Take("["))
            {
                operand = new Index(at, operand, Ternary(), Optional: false);
                Expect("]");
            }
            else
            {
                return operand;
            }
        }
    }

    private string Field() => Now.Kind == TokenKind.Name ? _tokens[_at++].Text : throw Unexpected();

    private Expression Primary()
    {
        Token token = Now;
        if (token.Kind == TokenKind.Value)
        {
            _at++;
            return new Literal(token.At, token.Value);
        }

        if (Take("("))
        {
            Expression inner = Ternary();
            Expect(")");
            return inner;
        }

        if (Take("[") || Now is { Kind: TokenKind.Symbol, Text: "[?" })
        {
            return List(token.At, firstOptional: Take("[?"));
        }

        if (Take("{"))
        {
            return Map(token.At);
        }

        // A leading dot only marks the name as global.
        Take(".");
        if (Now.Kind != TokenKind.Name)
        {
            throw Unexpected();
        }

        string name = _tokens[_at++].Text;
        return Take("(") ? Macros.Expand(new Call(token.At, name, null, Arguments(")")), _lexer) : new Name(token.At, name);
    }

    private List<Expression> Arguments(string end)
    {
        List<Expression> all = [];
        while (!Take(end))
        {
            if (all.Count > 0)
            {
                Expect(",");
            }

            all.Add(Ternary());
        }

        return all;
    }

    private ListOf List(int at, bool firstOptional)
    {
        List<(Expression, bool)> items = [];
        while (!Take("]"))
        {
            if (items.Count > 0)
            {
                Expect(",");
                if (Take("]"))
                {
                    break;
                }
            }

            bool optional = (firstOptional && items.Count == 0) || Take("?");
            items.Add((Ternary(), optional));
        }

        return new ListOf(at, items);
    }

    private MapOf Map(int at)
    {
        List<(Expression, Expression, bool)> entries = [];
        while (!Take("}"))
        {
            if (entries.Count > 0)
            {
                Expect(",");
                if (Take("}"))
                {
                    break;
                }
            }

            bool optional = Take("?");
            Expression key = Ternary();
            Expect(":");
            entries.Add((key, Ternary(), optional));
        }

        return new MapOf(at, entries);
    }
}
